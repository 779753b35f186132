"""Visitors with a headless Chromium, until this program is killed.

It writes the lines of chaos/instruments/webclient.py.

It runs as a script in a host's network namespace, with the standard library only:

    python -I -S chaos/instruments/browser.py FILE '[{"name": "open", "address": "198.18.1.0", "domain": "a.test"}]'

Each object of the list is a `Group`. Each visitor is a host name, so it has connections of its own. One page
simulates all visitors.
"""

import json
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Final, NamedTuple, TextIO

PROGRAM: Final = "chromium"
OPEN_PAGES: Final = 6
"""The number of open pages in a group. Each waits for its answer, and then for `PAUSE_S` on average."""
PAUSE_S: Final = 0.5
NEW_PER_S: Final = 2
"""The number of new visitors per second in a group. Each sends one request."""
_FLAGS: Final = (
    "--headless",
    "--no-sandbox",
    "--no-first-run",
    "--no-proxy-server",
    "--disable-gpu",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-background-timer-throttling",
    "--disable-web-security",
    "--ignore-certificate-errors",
    "--enable-logging=stderr",
)
_SCRIPT: Final = """
const log = (...line) => console.log('LINE' + JSON.stringify(line) + 'END');
const pause = (seconds) => new Promise((done) => setTimeout(done, seconds * (500 + 1000 * Math.random())));
let last = 0, visitors = 0;

async function request(group, visitor) {
  // The start time identifies a request.
  const started = (last = Math.max(Date.now(), last + 0.01));
  const slow = setTimeout(log, 1000 * timeoutS, group.name, started, '', 'timeout', null, '');
  let body = '', outcome = '';
  try {
    const url = `http${group.tls ? 's' : ''}://v${visitor}.${group.domain}/`;
    const answer = await fetch(url, {cache: 'no-store', signal: AbortSignal.timeout(1000 * patienceS)});
    body = (await answer.text()).replace(/[^\\w -]/g, '');
    if (answer.status != 200) outcome = String(answer.status);
  } catch (error) {
    outcome = error.name == 'TypeError' ? 'network error' : 'timeout';
  }
  clearTimeout(slow);
  const waited = Math.max(0, Date.now() - started) / 1000;
  log(group.name, started, body, waited > timeoutS ? 'timeout' : outcome, waited, outcome);
}

async function play(group, visitor) {
  for (;;) {
    await pause(group.new ? 1 / newPerS : pauseS);
    const answered = request(group, group.new ? visitors++ : visitor);
    if (!group.new) await answered;
  }
}

new PerformanceObserver((list) => {
  for (const {name, nextHopProtocol: used} of list.getEntries())
    if (used && used != (name.startsWith('https') ? 'h2' : 'http/1.1')) console.log(`WRONG${name} used ${used}END`);
}).observe({type: 'resource'});
for (const group of groups) for (let n = group.new ? 1 : openPages; n--; ) play(group, visitors++);
"""


class Group(NamedTuple):
    """Visitors of one kind. All names under `domain` lead to `address`."""

    name: str
    address: str
    domain: str
    tls: bool = False
    """They use HTTP/2 over TLS. Otherwise they use HTTP/1.1."""
    new: bool = False
    """Each request comes from a new visitor without a connection. Otherwise each visitor has an open page."""
    timeout_s: float = 1.0
    patience_s: float = 60.0
    """The two limits mean the same as in webclient.py. The first group's values apply to all groups."""


def _page(groups: list[Group]) -> str:
    constants = {
        "groups": [group._asdict() for group in groups],
        "timeoutS": groups[0].timeout_s,
        "patienceS": groups[0].patience_s,
        "openPages": OPEN_PAGES,
        "pauseS": PAUSE_S,
        "newPerS": NEW_PER_S,
    }
    declared = "".join(f"const {name} = {json.dumps(value)};" for name, value in constants.items())
    return f"<!doctype html><script>{declared}{_SCRIPT}</script>"


def _run(groups: list[Group], profile: Path, out: TextIO) -> str:
    """Run Chromium and record its requests. Return the reason why it has ended."""
    page = profile / "visitors.html"
    page.write_text(_page(groups), encoding="ascii")
    hosts = [*dict.fromkeys(f"MAP *.{group.domain} {group.address}" for group in groups), "MAP * ~NOTFOUND"]
    options = f"--user-data-dir={profile}", f"--host-resolver-rules={','.join(hosts)}", page.as_uri()
    command = ["setpriv", "--pdeathsig", "KILL", PROGRAM, *_FLAGS, *options]
    environment = {"PATH": "/usr/bin:/bin", "HOME": str(profile), "TMPDIR": str(profile)}
    offset_s = time.monotonic() - time.time()
    said = ""
    with subprocess.Popen(command, stderr=subprocess.PIPE, env=environment, errors="replace") as browser:
        for said in browser.stderr or ():
            if found := re.search("WRONG(.*)END", said):
                browser.kill()
                return found[1]
            if found := re.search("LINE(.*)END", said):
                name, started_ms, *rest = json.loads(found[1])
                out.write(json.dumps([name, started_ms / 1000 + offset_s, *rest]) + "\n")
    return f"{PROGRAM} has ended: {said.strip()}"


if __name__ == "__main__":
    path = Path(sys.argv[1])
    folder = path.with_suffix("")
    folder.mkdir()
    with path.open("w", buffering=1, encoding="ascii") as file:
        sys.exit(_run([Group(**fields) for fields in json.loads(sys.argv[2])], folder, file))
