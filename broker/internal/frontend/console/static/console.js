// What the pages cannot do without a script: stay up to date, and a few small things. All of them work without it, too.
"use strict";

const main = document.getElementById("main");
const gone = document.getElementById("gone");

// become makes one node like another one of the same kind. What stays the same is not touched, so nothing flickers, and
// what the reader has opened, selected or typed stays.
function become(now, next) {
  if (now.nodeType !== Node.ELEMENT_NODE) {
    if (now.data !== next.data) now.data = next.data;
    return;
  }
  if (now.isEqualNode(next)) return;
  for (const { name } of [...now.attributes]) {
    if (!next.hasAttribute(name) && name !== "open") now.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (now.getAttribute(name) !== value) now.setAttribute(name, value);
  }
  const byID = new Map([...now.children].filter((c) => c.id).map((c) => [c.id, c]));
  let at = now.firstChild;
  for (const child of [...next.childNodes]) {
    const same = byID.get(child.id);
    if (same) {
      if (same !== at) now.insertBefore(same, at);
      else at = at.nextSibling;
      become(same, child);
    } else if (at && at.nodeName === child.nodeName && !at.id && !child.id) {
      const after = at.nextSibling;
      become(at, child);
      at = after;
    } else {
      now.insertBefore(child, at);
    }
  }
  while (at) {
    const after = at.nextSibling;
    at.remove();
    at = after;
  }
}

// localTimes shows the times of records as the reader's clock does.
function localTimes(root) {
  const two = (n, digits = 2) => String(n).padStart(digits, "0");
  for (const t of root.querySelectorAll("time[data-ms]")) {
    const d = new Date(Number(t.dataset.ms));
    if (isNaN(d)) continue;
    t.title = t.textContent;
    t.textContent = `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())} ${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}.${two(d.getMilliseconds(), 3)}`;
  }
}

let tag = "";
let since = new Date();

// refresh asks for the page. The broker answers when something has changed, or after some seconds. The browser's cache
// is left out: there, several tabs with the same page would wait for each other.
async function refresh() {
  try {
    const r = await fetch(location.href, {
      headers: { "Flotilla-Part": "main", "If-None-Match": tag }, cache: "no-store", signal: AbortSignal.timeout(12000),
    });
    if (r.status === 401) return location.reload();
    if (r.status === 304) {
      gone.hidden = true;
      since = new Date();
      return;
    }
    if (!r.headers.get("Content-Type")?.startsWith("text/html")) throw new Error(r.statusText);
    gone.hidden = true;
    since = new Date();
    tag = r.headers.get("ETag") || "";
    const page = new DOMParser().parseFromString(await r.text(), "text/html");
    localTimes(page);
    become(main, page.getElementById("main"));
  } catch {
    gone.textContent = `This broker is unreachable. Showing data from ${since.toLocaleTimeString()}; retrying automatically. You can also open the console on another broker.`;
    gone.hidden = false;
  }
}

async function keepUp() {
  const every = Number(main.dataset.every);
  if (!every) return;
  if (!document.hidden) await refresh();
  setTimeout(keepUp, every);
}

localTimes(document);
setTimeout(keepUp, Number(main.dataset.every));

document.addEventListener("visibilitychange", () => {
  if (!document.hidden && Number(main.dataset.every)) refresh();
});

document.addEventListener("click", async (e) => {
  const button = e.target.closest("[data-copy]");
  if (!button) return;
  const code = button.parentNode.querySelector("code");
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = "Copied";
    setTimeout(() => { button.textContent = "Copy"; }, 1500);
  } catch { // a page without TLS may not: the reader can
    getSelection().selectAllChildren(code);
  }
});

document.addEventListener("change", (e) => {
  if (e.target.matches("[data-submit]")) e.target.form.requestSubmit();
});
