// Reads a live page again every second while somebody looks at it, and changes what is different. Nodes that stay the
// same remain in the document, so the focus, scroll positions, opened details and what the reader has typed stay, too.
"use strict";

const connection = document.getElementById("connection");
const live = document.body.hasAttribute("data-live");
let lastSeen = new Date();

// What identifies a node among its siblings, or "". Each node around a form needs it.
// The property id of a form is its field with that name, if it has one.
function keyOf(node) {
  if (node.nodeType !== Node.ELEMENT_NODE) return "";
  return node.getAttribute("id") ?? (node.nodeName === "FORM" ? `form ${node.getAttribute("action")}` : "");
}

function adapt(now, next) {
  if (now.isEqualNode(next) || (now.nodeName === "FORM" && next.nodeName === "FORM")) return;
  if (now.nodeType !== next.nodeType || now.nodeName !== next.nodeName) return now.replaceWith(next.cloneNode(true));
  if (now.nodeType !== Node.ELEMENT_NODE) {
    now.data = next.data;
    return;
  }
  for (const { name } of [...now.attributes]) if (!next.hasAttribute(name) && !(name === "open" && now.nodeName === "DETAILS")) now.removeAttribute(name);
  for (const { name, value } of next.attributes) if (now.getAttribute(name) !== value) now.setAttribute(name, value);
  // Moving a node would take its focus, so those that have gone are removed first.
  const wanted = new Set([...next.children].map(keyOf));
  for (const child of [...now.children]) if (keyOf(child) && !wanted.has(keyOf(child))) child.remove();
  const known = new Map([...now.children].map((child) => [keyOf(child), child]));
  let at = now.firstChild;
  for (const child of next.childNodes) {
    const same = keyOf(child) ? known.get(keyOf(child)) : null;
    while (same && !keyOf(at)) {
      at = at.nextSibling;
      at.previousSibling.remove();
    }
    if (same && same !== at) at = now.insertBefore(same, at);
    if (!same && (!at || keyOf(at) || keyOf(child))) {
      now.insertBefore(child.cloneNode(true), at);
      continue;
    }
    const following = at.nextSibling;
    adapt(at, child);
    at = following;
  }
  while (at) {
    const following = at.nextSibling;
    at.remove();
    at = following;
  }
}

// Shows the present state of the page. It returns why that is not possible, or "".
async function update() {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(15000) });
  const next = new DOMParser().parseFromString(await response.text(), "text/html");
  const failed = document.getElementById("failed");
  if (response.redirected || (failed && response.ok)) {
    location.reload();
  } else if (response.ok || failed) {
    for (const id of ["state", "main"]) adapt(document.getElementById(id), next.getElementById(id));
    document.title = next.title;
    lastSeen = new Date();
  } else {
    return next.querySelector(".failed").textContent;
  }
  return "";
}

async function refresh() {
  if (!document.hidden) {
    const why = await update().catch(() => "The console does not answer.");
    const text = why && `No news since ${lastSeen.toISOString().slice(11, 19)} UTC. ${why}`;
    if (connection.textContent !== text) connection.textContent = text; // a screen reader says every change
    connection.hidden = !why;
    document.body.classList.toggle("stale", Boolean(why));
  }
  setTimeout(refresh, 1000);
}

if (live) setTimeout(refresh, 1000);

// The server searches records for a moment at a time. This continues until the page is full, or the reader stops it.
async function search() {
  const stop = document.getElementById("stop");
  const found = document.getElementById("found");
  const skipped = document.getElementById("skipped");
  const stopped = new AbortController();
  stop.onclick = () => stopped.abort();
  stop.hidden = false;
  try {
    let address;
    while ((address = document.getElementById("progress").dataset.next) && found.children.length < Number(found.dataset.wanted)) {
      const response = await fetch(address, { signal: stopped.signal });
      const next = new DOMParser().parseFromString(await response.text(), "text/html");
      if (!next.getElementById("progress")) throw new Error(next.querySelector(".failed")?.textContent ?? "Log in again.");
      found.append(...next.getElementById("found").children);
      skipped.append(...[...next.getElementById("skipped").children].filter((why) => !skipped.textContent.includes(why.textContent)));
      for (const id of ["progress", "more"]) document.getElementById(id).replaceWith(next.getElementById(id));
      if (found.children.length) document.getElementById("none")?.remove();
    }
  } catch (failure) {
    if (!stopped.signal.aborted) {
      connection.textContent = `The search has stopped. ${failure.message}`;
      connection.hidden = false;
    }
  }
  stop.hidden = true;
}

if (document.getElementById("progress")?.dataset.next) search();

// An offset or time counts whatever the list says, so choosing an end of the topic clears it.
document.querySelector(".query [name=from]")?.addEventListener("change", ({ target }) => {
  if (target.value === "last" || target.value === "earliest") target.form.elements.at.value = "";
});

// A slash leads to the search field, as in other consoles.
document.addEventListener("keydown", (event) => {
  const field = document.querySelector("input[type=search]");
  if (event.key !== "/" || !field || event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, textarea, select")) return;
  event.preventDefault();
  field.focus();
  field.select();
});
