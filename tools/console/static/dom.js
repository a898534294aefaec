// Builds and updates the DOM. Strings always become text nodes, so names and records are never parsed as HTML.

/** Create an element: h("a.button.small", { href }, "text"). Children that are null, false or "" are skipped. */
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
  element.className = [...classes, attributes.class].filter(Boolean).join(" ");
  element.handlers = {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element[name] = element.handlers[name] = value;
    else if (name !== "class" && value != null && value !== false)
      element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...visible(rest));
  return element;
}

/**
 * Make `children` the content of `parent`. Existing nodes are updated in place, so that focus, selection, typed text
 * and open details survive. Elements are matched by `data-key`, or else by position. `data-keep` protects an element's
 * content, for charts. A checkbox with `data-controlled` takes the new element's state.
 */
export function update(parent, ...children) {
  const wanted = visible(children).map((child) => (child instanceof Node ? child : document.createTextNode(child)));
  const keyOf = (node) => node.dataset?.key;
  const existing = [...parent.childNodes];
  const byKey = new Map(existing.filter(keyOf).map((node) => [keyOf(node), node]));
  const unkeyed = existing.filter((node) => !keyOf(node));
  const nodes = wanted.map((node) => {
    const old = keyOf(node) ? byKey.get(keyOf(node)) : unkeyed.shift();
    return old?.nodeName === node.nodeName ? copyInto(old, node) : node;
  });
  const kept = new Set(nodes);
  for (const node of existing) if (!kept.has(node)) node.remove();
  nodes.forEach((node, index) => {
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] ?? null);
  });
}

function copyInto(old, node) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (old.data !== node.data) old.data = node.data;
  } else if (!("keep" in node.dataset)) {
    for (const name of old.getAttributeNames())
      if (name !== "open" && !node.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    for (const name in { ...old.handlers, ...node.handlers }) old[name] = node.handlers[name] ?? null;
    old.handlers = node.handlers;
    if ("controlled" in node.dataset) old.checked = node.checked;
    update(old, ...node.childNodes);
  }
  return old;
}

function visible(children) {
  return children.flat(Infinity).filter((child) => child != null && child !== false && child !== "");
}
