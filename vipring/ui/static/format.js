// Numbers and times as text.

export const count = (value, noun) => `${value} ${noun}${value === 1 ? "" : "s"}`;

/** An age, in its largest unit. */
export function age(seconds) {
  const whole = Math.max(0, Math.floor(seconds));
  if (whole < 120) return `${whole} s`;
  if (whole < 7200) return `${Math.floor(whole / 60)} min`;
  if (whole < 172800) return `${Math.floor(whole / 3600)} h`;
  return `${Math.floor(whole / 86400)} d`;
}

/** A measured time, in which fractions of a second matter. */
export const duration = (seconds) => (seconds < 10 ? `${seconds.toFixed(2)} s` : age(seconds));

/** Seconds since 1970 as the local time of day. */
export function clock(at, { seconds = true } = {}) {
  return new Date(at * 1000).toTimeString().slice(0, seconds ? 8 : 5);
}

/** The same with the date, unless that is today's. */
export function moment(at) {
  // Swedish dates are those of ISO 8601.
  const [day, today] = [new Date(at * 1000), new Date()].map((date) => date.toLocaleDateString("sv"));
  return day === today ? clock(at) : `${day} ${clock(at)}`;
}

/** The local time zone, such as UTC+1. */
export function zone() {
  const parts = new Intl.DateTimeFormat("en", { timeZoneName: "shortOffset" }).formatToParts();
  return parts.at(-1).value.replace("GMT", "UTC").replace(/\+0$/, "");
}

/** The first of many names, and how many follow. */
export function few(names, most = 3) {
  return names.length <= most
    ? names.join(", ")
    : `${names.slice(0, most).join(", ")} and ${names.length - most} more`;
}

/** `declaredDead` as "declared dead". */
export const words = (name) => name.replace(/(?<=[a-z])[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);

/** The age of one RFC 3339 time at another; empty if it is unknown. */
export const since = (earlier, now) => (earlier ? age((Date.parse(now) - Date.parse(earlier)) / 1000) : "");

/** Compares names so that n2 comes before n10. */
export const byName = new Intl.Collator("en", { numeric: true }).compare;
