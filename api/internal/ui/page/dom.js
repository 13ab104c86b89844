// Makes and updates elements. A string always becomes a text node.

const svgSpace = "http://www.w3.org/2000/svg", svgTags = ["svg", "path"];
const handlers = ["onclick", "onkeydown", "onpointermove", "onpointerleave", "onblur"];

export const byID = id => document.getElementById(id);

/** Flattens content, and leaves out what a condition has left empty. */
const flat = content => content.flat(Infinity).filter(c => c != null && c !== false && c !== "");

/** h("a.quiet", { href }, "text") makes an element. Classes and attributes are optional. */
export function h(selector, ...content) {
  const [tag, ...classes] = selector.split(".");
  const el = svgTags.includes(tag) ? document.createElementNS(svgSpace, tag) : document.createElement(tag);
  if (classes.length) el.setAttribute("class", classes.join(" "));
  const attributes = content[0]?.constructor === Object ? content.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) el[name] = value;
    else if (value != null && value !== false) el.setAttribute(name, value === true ? "" : value);
  }
  el.append(...flat(content));
  return el;
}

export const fill = (el, ...content) => el.replaceChildren(...flat(content));

/** Like fill, but changes only what differs: focus, selection and scrolling outlive a refresh. */
export const update = (el, ...content) => patchChildren(el, h("div", content));

function patchChildren(old, fresh) {
  const wanted = [...fresh.childNodes];
  wanted.forEach((node, i) => old.childNodes[i] ? patch(old.childNodes[i], node) : old.append(node));
  while (old.childNodes.length > wanted.length) old.lastChild.remove();
}

function patch(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const name of handlers) old[name] = fresh[name];
  const chosen = fresh.value;
  patchChildren(old, fresh);
  if (old.nodeName === "SELECT") old.value = chosen; // once it was used, it ignores the attribute selected
}
