"""The sentences that findings, commands and the page share. Pure."""
