// The lines of the log page. A long log is loaded in chunks. An omitted chunk is a placeholder of
// the same height, and is fetched when it scrolls into view, is linked to or has a search match.

import { address, retryDelay, read } from "./nodes.js";

export const lines = document.getElementById("lines");
const chunkLines = 500; // same as in log_lines.go
const maxLines = 20_000; // above this, chunks far from the viewport are unloaded
const maxFetches = 2;
const height = parseFloat(getComputedStyle(lines).lineHeight);

const loaded = new Map(); // line count of each loaded chunk, oldest first
const near = new Set(); // chunks in or near the viewport
const wanted = new Set(); // nearby chunks that still need to be fetched
let loadedLines = 0; // total over loaded
let activeFetches = 0;

let decorate = () => {};
// onLineLoaded registers a function that is called for each fetched line.
export function onLineLoaded(callback) { decorate = callback; }

export const lineNumber = (p) => Number(p.id.slice(1));

const observer = new IntersectionObserver((entries) => {
  for (const { target, isIntersecting } of entries) {
    if (isIntersecting) near.add(target);
    else near.delete(target);
    if (isIntersecting && target.classList.contains("later")) wanted.add(target);
    else wanted.delete(target);
  }
  fetchWanted();
}, { rootMargin: "1500px 0px" });

// Fetch the chunk that became visible last first, because the user may have scrolled past the
// others.
function fetchWanted() {
  while (activeFetches < maxFetches && wanted.size > 0) {
    const el = [...wanted].at(-1);
    wanted.delete(el);
    activeFetches++;
    load(el).then((ok) => {
      activeFetches--;
      if (!ok) setTimeout(() => { if (near.has(el)) { wanted.add(el); fetchWanted(); } }, retryDelay);
      fetchWanted();
    });
  }
}

// makePlaceholder turns a chunk into a placeholder for the lines from through to.
function makePlaceholder(el, from, to, pixels) {
  el.className = "chunk later";
  el.dataset.from = from;
  el.dataset.to = to;
  el.style.height = `${pixels || (to - from + 1) * height}px`;
}

function insertPlaceholders(before, from, to) {
  for (; from <= to; from += chunkLines) {
    const el = document.createElement("div");
    makePlaceholder(el, from, Math.min(from + chunkLines - 1, to));
    before.before(el);
    observer.observe(el);
  }
}

// fetchLines returns the HTML of the lines from through to, or "" if they are unavailable. If they
// are long, it may get only the first ones.
export async function fetchLines(from, to) {
  const response = await read(() => {
    const url = address(lines.dataset.more);
    url.searchParams.set("from", from);
    url.searchParams.set("to", to);
    return url;
  });
  return response?.ok ? await response.text().catch(() => "") : ""; // discard a truncated response
}

// load fetches a chunk's lines.
async function load(el) {
  if (el.loading) return el.loading;
  el.loading = (async () => {
    const to = Number(el.dataset.to);
    const html = await fetchLines(el.dataset.from, to);
    if (!html) return false;
    el.innerHTML = html; // server-rendered and escaped: line numbers, text and spans with classes
    el.className = "chunk";
    el.style.height = "";
    el.style.containIntrinsicBlockSize = `auto ${el.childElementCount * height}px`;
    const last = lineNumber(el.lastElementChild);
    if (last < to) {
      const end = document.createElement("div");
      el.after(end);
      insertPlaceholders(end, last + 1, to);
      end.remove();
    }
    for (const p of el.children) decorate(p);
    track(el);
    return true;
  })();
  const ok = await el.loading;
  el.loading = null;
  return ok;
}

function track(el) {
  loadedLines += el.childElementCount - (loaded.get(el) ?? 0);
  loaded.set(el, el.childElementCount);
  for (const [old, n] of loaded) {
    if (loadedLines <= maxLines) return;
    if (near.has(old) || n === 0 || old.classList.contains("last") || old.querySelector(":target, .now")) continue;
    loaded.delete(old);
    loadedLines -= n;
    makePlaceholder(old, lineNumber(old.firstElementChild), lineNumber(old.lastElementChild), old.offsetHeight);
    old.replaceChildren();
  }
}

// endChunk marks a chunk as complete, so that it can be unloaded.
export function endChunk(el) {
  if (!el) return;
  el.classList.remove("last");
  el.style.containIntrinsicBlockSize = `auto ${el.childElementCount * height}px`;
  track(el);
  if (el.childElementCount > 0) return;
  loaded.delete(el); // its only line became the title of a group
  el.remove();
}

// newChunk appends a chunk for new lines to a step's section or to a group.
export function newChunk(parent) {
  const el = document.createElement("div");
  el.className = "chunk last";
  parent.append(el);
  observer.observe(el);
  return el;
}

// freeLines returns how many more lines fit in a chunk.
export const freeLines = (el) => (el ? chunkLines - el.childElementCount : 0);

// reveal returns the element of line n, fetching it and expanding its step and group if needed. It
// returns null if the line does not exist or is currently unavailable.
export async function reveal(n) {
  let p = document.getElementById(`L${n}`);
  while (!p) {
    const el = [...lines.querySelectorAll(".later")].find((d) => Number(d.dataset.from) <= n && n <= Number(d.dataset.to));
    if (!el || !(await load(el))) return null;
    p = document.getElementById(`L${n}`);
  }
  unfold(p);
  return p;
}

// unfold expands the step and the group that contain a line.
export function unfold(p) {
  for (let d = p.closest("details"); lines.contains(d); d = d.parentElement.closest("details")) d.open = true;
}

// The browser can't scroll to a linked line until the line is loaded.
async function scrollToLinkedLine() {
  const n = Number(/^#L(\d+)$/.exec(location.hash)?.[1]);
  if (!n) return;
  const existing = document.getElementById(`L${n}`);
  const p = await reveal(n);
  if (!p) return;
  if (!existing) location.replace(location.hash); // navigate again so that :target matches
  p.scrollIntoView({ block: "center" });
}
addEventListener("hashchange", scrollToLinkedLine);
document.addEventListener("click", (event) => {
  const link = event.target.closest?.('a[href^="#L"]');
  if (link && link.hash === location.hash) scrollToLinkedLine(); // hashchange does not fire for the same hash
});

for (const gap of lines.querySelectorAll(".gap")) {
  insertPlaceholders(gap, Number(gap.dataset.from), Number(gap.dataset.to));
  gap.remove();
}
for (const el of lines.querySelectorAll("div.chunk:not(.later)")) {
  observer.observe(el);
  track(el);
}
scrollToLinkedLine();
