"""Message texts that findings, commands and the web page share. Pure."""
