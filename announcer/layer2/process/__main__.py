"""`python -m announcer.layer2.process SPEAKER_PID [EXCLUDED_INTERFACE ...]` is the NDP responder's process."""

import _socket as socket
import os
import sys

from announcer.layer2.process.launch import main

link = socket.socket(fileno=os.dup(0))
os._exit(main(int(sys.argv[1]), sys.argv[2:], 6, link))
