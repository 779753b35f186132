"""memberlist's wire format: the encoding, compression and encryption of messages, datagrams and streams."""
