// What the pages cannot do without a script: stay up to date, and a few small things. All of them work without it, too.
"use strict";

const main = document.getElementById("main");
const gone = document.getElementById("gone");

// keyOf tells which elements of two versions of a page stand for the same thing.
function keyOf(element) {
  if (element.id) return `${element.nodeName}#${element.id}`;
  const heading = element.matches("section") ? element.querySelector("h2")?.textContent.replace(/[\d,]/g, "") : "";
  return `${element.nodeName}.${element.classList[0] ?? ""} ${element.getAttribute("name") ?? ""} ${heading ?? ""}`;
}

// become makes an element like its next version. It keeps the elements that both versions have, so nothing flickers,
// and what the reader has opened, selected or typed stays.
function become(now, next) {
  if (now.isEqualNode(next) || now.matches("input:not([type=hidden]), select, textarea")) return;
  for (const { name } of [...now.attributes]) {
    if (!next.hasAttribute(name) && name !== "open") now.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (now.getAttribute(name) !== value && name !== "open") now.setAttribute(name, value);
  }
  const unmatched = new Map();
  for (const child of now.children) {
    const key = keyOf(child);
    if (!unmatched.has(key)) unmatched.set(key, []);
    unmatched.get(key).push(child);
  }
  const kept = new Map([...next.children].map((child) => [child, unmatched.get(keyOf(child))?.shift()]));
  // An element that is moved loses the focus, so the surplus goes first and the others can stay where they are.
  for (const surplus of [...unmatched.values()].flat()) surplus.remove();
  let at = now.firstChild;
  const drop = () => {
    const after = at.nextSibling;
    at.remove();
    at = after;
  };
  for (const child of [...next.childNodes]) {
    const same = kept.get(child);
    if (same) {
      while (at.nodeType !== Node.ELEMENT_NODE) drop();
      if (same === at) at = at.nextSibling;
      else now.insertBefore(same, at);
      become(same, child);
    } else if (child.nodeType === Node.TEXT_NODE && at?.nodeType === Node.TEXT_NODE) {
      if (at.data !== child.data) at.data = child.data;
      at = at.nextSibling;
    } else {
      now.insertBefore(child, at);
    }
  }
  while (at) drop();
}

// show updates the page, and gives the focus back to an element that has lost it because its row has moved.
function show(next) {
  const focused = document.activeElement;
  become(main, next);
  if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

// localTime writes a time in the browser's zone, with its offset, so that it means the same instant in any form.
function localTime(ms) {
  const minutes = -Math.round(new Date(ms).getTimezoneOffset());
  const clock = new Date(ms + minutes * 60000).toISOString().slice(0, -1).replace("T", " ");
  const offset = new Date(Math.abs(minutes) * 60000).toISOString().slice(11, 16);
  return `${clock} ${minutes === 0 ? "UTC" : (minutes < 0 ? "-" : "+") + offset}`;
}

// localTimes leaves the broker's text where the time is unknown, or too late for a date.
function localTimes(root) {
  for (const t of root.querySelectorAll("time[data-ms]")) {
    const ms = Number(t.dataset.ms);
    if (!(ms >= 0 && ms < Date.UTC(9999, 0))) continue;
    t.title = t.textContent;
    t.textContent = localTime(ms);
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
    show(page.getElementById("main"));
    showReadout();
  } catch {
    gone.textContent = `This broker is unreachable. Showing data from ${localTime(since.getTime())}; retrying automatically. You can also open the console on another broker.`;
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

// The readout marks one dot of a chart, and gives its time and value. It is outside main, so that updates leave it alone.
const readout = document.body.appendChild(Object.assign(document.createElement("div"), { id: "readout", hidden: true }));
const reading = readout.appendChild(document.createElement("output"));

// pointed is the chart under the pointer or with the focus, and the number of a dot, counted from the newest.
let pointed = null;

function point(plot, dot) {
  pointed = plot && { plot, dot };
  showReadout();
}

function showReadout() {
  readout.hidden = !pointed?.plot.isConnected;
  if (readout.hidden) return;
  const { plot } = pointed;
  const step = Number(plot.dataset.step);
  const span = Number(plot.dataset.span);
  pointed.dot = Math.max(0, Math.min(pointed.dot, span / step - 1));
  const share = 1 - pointed.dot * step / span;
  const box = plot.getBoundingClientRect();
  Object.assign(readout.style,
    { left: `${scrollX + box.left + share * box.width}px`, top: `${scrollY + box.top}px`, height: `${box.height}px` });
  reading.style.transform = `translateX(${-100 * share}%)`; // so the label stays above its chart
  const clock = localTime((Math.floor(since / step) - pointed.dot) * step).slice(11, 19);
  const text = `${plot.dataset.values.split("|")[pointed.dot] || "–"} at ${clock}`;
  if (reading.textContent !== text) reading.textContent = text;
}

function followPointer(e) {
  const plot = e.target.closest?.(".plot");
  if (!plot) return point(null);
  const box = plot.getBoundingClientRect();
  point(plot, Math.round((box.right - e.clientX) / box.width * plot.dataset.span / plot.dataset.step));
}

document.addEventListener("pointermove", followPointer);
document.addEventListener("pointerdown", followPointer);
window.addEventListener("resize", showReadout);

document.addEventListener("focusin", (e) => {
  if (e.target !== pointed?.plot) point(e.target.closest(".plot"), 0);
});

document.addEventListener("keydown", (e) => {
  if (e.key === "Escape") return point(null);
  if (!e.target.matches(".plot") || e.altKey || e.ctrlKey || e.metaKey) return;
  const dot = e.target === pointed?.plot ? pointed.dot : 0;
  const oldest = e.target.dataset.values.split("|").length - 1;
  const next = { ArrowLeft: Math.min(dot + 1, oldest), ArrowRight: dot - 1, Home: oldest, End: 0 }[e.key];
  if (next === undefined) return;
  e.preventDefault();
  point(e.target, next);
});
