"""The manual: its examples, and its site in Chromium."""
