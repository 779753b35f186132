// Keeps asking `vipring ui` for news while the tab is visible. A hidden tab costs the cluster nothing.

const ANSWER_MS = 5000;
const RETRY_MS = 2000;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const shown = () =>
  new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));

/** Call `changed({about, entries, link})` after each answer. `link` is up, lost or paused. */
export async function follow(changed) {
  let news = { about: null, entries: {} };
  for (;;) {
    while (document.hidden) {
      changed({ ...news, link: "paused" });
      await shown();
    }
    const answer = await askForNews(news.entries);
    news = answer ?? news;
    changed({ ...news, link: answer ? "up" : "lost" });
    if (!answer) await pause(RETRY_MS);
  }
}

/** The server's answer, or null if it gives none in time. */
export async function ask(path, patience = ANSWER_MS) {
  try {
    const response = await fetch(path, { signal: AbortSignal.timeout(patience) });
    return await response.json();
  } catch {
    return null;
  }
}

async function askForNews(known) {
  const revisions = new URLSearchParams(Object.entries(known).map(([name, entry]) => [name, entry.revision]));
  const news = await ask(`news?${revisions}`);
  for (const [name, entry] of Object.entries(news?.entries ?? {}))
    if (entry.revision === known[name]?.revision) entry.document = known[name].document;
  return news;
}
