"""The relay's process with client lists that forget a connection after seconds."""

import os

from announcer.relay import listkeeper, shell
from announcer.relay.kernel import tee
from announcer.relay.ruleset import clientrules

if __name__ == "__main__":
    if os.environ.get("VIPRING_TEST_TEE") == "all":
        tee._DUP = "no_such_dup"
    clientrules.REFRESH_S = 1
    clientrules.TIMEOUT_S = 4
    listkeeper.MEASURE_S = 0.1
    listkeeper.MEASURE_SHARE = 1
    shell.CHECK_S = 0.2
    shell.main()
