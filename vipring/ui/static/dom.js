// Describes elements as plain data, and changes only what differs on the page. So an update keeps focus, scroll
// position and selection. Text becomes text nodes, and nothing is ever parsed as markup.

const SVG = "http://www.w3.org/2000/svg";
const described = new WeakMap();

/** An element such as `h("td.number", {title}, 3)`. `key` identifies it among its siblings; `onclick` is a handler. */
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split(".");
  const given = rest[0]?.constructor === Object && !rest[0].tag ? rest.shift() : {};
  const { key, ...attributes } = given;
  if (classes.length) attributes.class = [...classes, given.class].filter(Boolean).join(" ");
  return { tag, key, attributes, children: rest };
}

/** Make the children of `parent` equal to the descriptions. null, false and "" describe nothing. */
export function render(parent, ...descriptions) {
  const counts = new Map();
  const wanted = new Map();
  for (const one of descriptions.flat(Infinity)) {
    if (one == null || one === false || one === "") continue;
    const name = one.tag ? `${one.tag} ${one.key ?? ""}` : "#text";
    counts.set(name, (counts.get(name) ?? 0) + 1);
    wanted.set(`${name} ${counts.get(name)}`, one);
  }
  const present = new Map();
  for (const node of [...parent.childNodes]) {
    const id = described.get(node)?.id;
    if (wanted.has(id)) present.set(id, node);
    else node.remove();
  }
  let next = parent.firstChild;
  for (const [id, one] of wanted) {
    const node = present.get(id) ?? create(parent, one);
    if (one.tag) update(node, one);
    else retext(node, String(one));
    described.set(node, { id, attributes: one.attributes });
    // A node that is moved loses focus and selection, so the others are moved around it.
    if (node.parentNode && follows(node, next) && inUse(node)) next = node;
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function follows(node, other) {
  return other?.compareDocumentPosition(node) & Node.DOCUMENT_POSITION_FOLLOWING;
}

function inUse(node) {
  return node.contains(document.activeElement) || node.contains(getSelection().anchorNode);
}

function create(parent, { tag }) {
  if (!tag) return document.createTextNode("");
  const drawn = tag === "svg" || parent.namespaceURI === SVG;
  return drawn ? document.createElementNS(SVG, tag) : document.createElement(tag);
}

function update(element, { attributes, children }) {
  const before = described.get(element)?.attributes ?? {};
  for (const name of Object.keys({ ...before, ...attributes })) {
    const value = attributes[name];
    if (value === before[name]) continue;
    if (name.startsWith("on")) element[name] = value ?? null;
    // The Content-Security-Policy forbids the attribute, but not the object.
    else if (name === "style") element.style.cssText = value ?? "";
    else if (value == null || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : value);
  }
  render(element, children);
}

/** Replace only the characters that differ, so that a selection elsewhere in the sentence stays. */
function retext(node, text) {
  const old = node.data;
  if (old === text) return;
  const most = Math.min(old.length, text.length);
  let head = 0;
  let tail = 0;
  while (head < most && old[head] === text[head]) head++;
  while (tail < most - head && old.at(-1 - tail) === text.at(-1 - tail)) tail++;
  node.replaceData(head, old.length - head - tail, text.slice(head, text.length - tail));
}
