// Scrolls to where the user was. The browser cannot, because the page is still empty when it tries.

import { place, view } from "./view.js";

const LEFT = "left";
let restored = false;

addEventListener("pagehide", () => {
  if (restored) remember(() => sessionStorage.setItem(LEFT, JSON.stringify({ place: place(), top: scrollY })));
});
// A user who has begun to scroll or to work must not be carried away.
for (const event of ["wheel", "touchmove", "keydown", "pointerdown"])
  addEventListener(event, () => (restored = true), { once: true, passive: true });

/** Call this once the page has its whole height. Later calls do nothing. */
export function restoreScroll() {
  if (restored) return;
  restored = true;
  const left = remember(() => JSON.parse(sessionStorage.getItem(LEFT)));
  if (left?.place === place()) scrollTo(0, left.top);
  else document.getElementById(view.section.slice(1))?.scrollIntoView();
}

/** A browser that blocks cookies refuses the storage too. */
function remember(access) {
  try {
    return access();
  } catch {
    return null;
  }
}
