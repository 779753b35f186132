"""The responder process: its event loop and sockets, and the speaker's connection to it (`handle`)."""
