// The lines of a log's page. A long log comes in parts: what is left out keeps its room, and
// comes when that is looked at, linked to or found.

import { address, askAgainAfter, read } from "./nodes.js";

export const lines = document.getElementById("lines");
const chunkLines = 500; // as in lines.go
const maxLines = 20_000; // that a page holds: what is far from view makes room, and comes again
const atATime = 2;
const height = parseFloat(getComputedStyle(lines).lineHeight);

const held = new Map(); // chunks that have their lines, the oldest first, and how many
const near = new Set(); // chunks in view or close to it
const wanted = new Set(); // of them, those whose lines are to come
let holds = 0; // lines
let busy = 0;

let dress = () => {};
// dressed has a function be given each line that the page gets.
export function dressed(by) { dress = by; }

export const numberOf = (p) => Number(p.id.slice(1));

const looking = new IntersectionObserver((entries) => {
  for (const { target, isIntersecting } of entries) {
    if (isIntersecting) near.add(target);
    else near.delete(target);
    if (isIntersecting && target.classList.contains("later")) wanted.add(target);
    else wanted.delete(target);
  }
  pump();
}, { rootMargin: "1500px 0px" });

// The chunk that came into view last comes first: the others may have been scrolled past.
function pump() {
  while (busy < atATime && wanted.size > 0) {
    const el = [...wanted].at(-1);
    wanted.delete(el);
    busy++;
    bring(el).then((came) => {
      busy--;
      if (!came) setTimeout(() => { if (near.has(el)) { wanted.add(el); pump(); } }, askAgainAfter);
      pump();
    });
  }
}

// later makes a chunk one whose lines are still to come.
function later(el, from, to, tall) {
  el.className = "chunk later";
  el.dataset.from = from;
  el.dataset.to = to;
  el.style.height = `${tall || (to - from + 1) * height}px`;
}

function leaveOut(before, from, to) {
  for (; from <= to; from += chunkLines) {
    const el = document.createElement("div");
    later(el, from, Math.min(from + chunkLines - 1, to));
    before.before(el);
    looking.observe(el);
  }
}

// bring has a chunk get its lines, or the first of them where they are long.
async function bring(el) {
  if (el.coming) return el.coming;
  el.coming = (async () => {
    const to = Number(el.dataset.to);
    const response = await read(() => {
      const url = address(lines.dataset.more);
      url.searchParams.set("from", el.dataset.from);
      url.searchParams.set("to", to);
      return url;
    });
    const html = response?.ok ? await response.text().catch(() => "") : ""; // half an answer is none
    if (!html) return false;
    el.innerHTML = html; // numbers, and what the server made of the lines: text, and spans with classes
    el.className = "chunk";
    el.style.height = "";
    el.style.containIntrinsicBlockSize = `auto ${el.childElementCount * height}px`;
    const last = numberOf(el.lastElementChild);
    if (last < to) {
      const end = document.createElement("div");
      el.after(end);
      leaveOut(end, last + 1, to);
      end.remove();
    }
    for (const p of el.children) dress(p);
    hold(el);
    return true;
  })();
  const came = await el.coming;
  el.coming = null;
  return came;
}

function hold(el) {
  holds += el.childElementCount - (held.get(el) ?? 0);
  held.set(el, el.childElementCount);
  for (const [old, n] of held) {
    if (holds <= maxLines) return;
    if (near.has(old) || old.classList.contains("last") || old.querySelector(":target, .now")) continue;
    held.delete(old);
    holds -= n;
    later(old, numberOf(old.firstElementChild), numberOf(old.lastElementChild), old.offsetHeight);
    old.replaceChildren();
  }
}

// newChunk is where lines go that are new; one before it in the group is full.
export function newChunk(group, before) {
  before?.classList.remove("last");
  if (before) hold(before);
  const el = document.createElement("div");
  el.className = "chunk last";
  group.append(el);
  looking.observe(el);
  return el;
}

// room is how many more lines a chunk takes.
export const room = (el) => (el ? chunkLines - el.childElementCount : 0);

// reveal gives a line, which it brings where the page has left it out, in an open step. It is
// null where the log has no such line, or it can't be had now.
export async function reveal(n) {
  let p = document.getElementById(`L${n}`);
  while (!p) {
    const el = [...lines.querySelectorAll(".later")].find((d) => Number(d.dataset.from) <= n && n <= Number(d.dataset.to));
    if (!el || !(await bring(el))) return null;
    p = document.getElementById(`L${n}`);
  }
  p.closest("details").open = true;
  return p;
}

// A link to a line that is not there leads nowhere until it is.
async function toLinked() {
  const n = Number(/^#L(\d+)$/.exec(location.hash)?.[1]);
  if (!n) return;
  const there = document.getElementById(`L${n}`);
  const p = await reveal(n);
  if (!p) return;
  if (!there) location.replace(location.hash); // the browser marks it only as it goes there
  p.scrollIntoView({ block: "center" });
}
addEventListener("hashchange", toLinked);
document.addEventListener("click", (event) => {
  const link = event.target.closest?.('a[href^="#L"]');
  if (link && link.hash === location.hash) toLinked(); // no change tells of it
});

for (const gap of lines.querySelectorAll(".gap")) {
  leaveOut(gap, Number(gap.dataset.from), Number(gap.dataset.to));
  gap.remove();
}
for (const el of lines.querySelectorAll(".chunk:not(.later)")) {
  looking.observe(el);
  hold(el);
}
toLinked();
