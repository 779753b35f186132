"""The relay's process as on a kernel without nft_dup: it asks the kernel for an expression that none has."""

from announcer.relay import shell
from announcer.relay.kernel import tee

if __name__ == "__main__":
    tee._DUP = "no_such_dup"
    shell.main()
