"""The checks that turn a snapshot into findings, with one file for each topic. Pure."""
