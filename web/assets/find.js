// Search in a log. A node looks through all of it; lines that match are marked, and Enter
// goes from one to the next.

import { address, read } from "./nodes.js";
import { dressed, lines, numberOf, reveal } from "./lines.js";

const find = document.getElementById("find");
const found = document.getElementById("found");

let text = ""; // that was looked for
let hits = []; // numbers of lines
let marked = new Set(); // the same
let unnamed = 0; // how many more there are than a node names
let searched = 0; // lines: the node may have had more than the page
let now = -1; // which of them one stands at
let asked = 0;
let stop = new AbortController(); // of the search that goes on
let part = ""; // why a part of the log was not searched

const matches = (p) => p.textContent.toLowerCase().includes(text, p.firstChild.textContent.length);

function mark(p) {
  const n = numberOf(p);
  p.classList.toggle("hit", marked.has(n));
  p.classList.toggle("now", now >= 0 && hits[now] === n);
}
dressed(mark);

function markAll() {
  for (const p of lines.querySelectorAll(".chunk > p")) mark(p);
}

// added looks at a line that is new.
export function added(p) {
  if (!text) return;
  if (numberOf(p) <= searched) {
    mark(p);
    return;
  }
  if (marked.has(numberOf(p)) || !matches(p)) return; // a partial line is added again when it grows
  if (unnamed > 0) {
    unnamed++;
    return;
  }
  hits.push(numberOf(p));
  marked.add(numberOf(p));
  mark(p);
}

export function tell() {
  const all = hits.length + unnamed;
  if (!text) found.textContent = "";
  else if (now < 0) found.textContent = `${all} lines${part}`;
  else found.textContent = `${now + 1} of ${all}`;
}

async function search() {
  const mine = ++asked;
  stop.abort();
  stop = new AbortController();
  const wanted = find.value.toLowerCase();
  let answer = { lines: [], total: 0, searched: Infinity };
  if (wanted) {
    const response = await read(() => {
      const url = address(lines.dataset.find);
      url.searchParams.set("q", wanted);
      return url;
    }, stop.signal);
    answer = response?.ok && await response.json().catch(() => null); // cut off by the next search, or with its node
    if (mine !== asked) return;
    if (!answer) {
      found.textContent = "no answer: try again";
      return;
    }
  }
  text = wanted;
  now = -1;
  searched = answer.searched;
  hits = answer.lines;
  marked = new Set(hits);
  unnamed = answer.total - hits.length;
  part = answer.missing ? ` in a part of the log: ${answer.missing}` : "";
  for (const p of [...lines.querySelectorAll(".chunk > p")].reverse()) { // what came while the node looked
    if (numberOf(p) <= searched) break;
    added(p);
  }
  hits.sort((a, b) => a - b);
  markAll();
  tell();
}

async function go(step) {
  if (hits.length === 0) return;
  const from = now < 0 && step < 0 ? 0 : now;
  now = (from + step + hits.length) % hits.length;
  document.getElementById("follow").checked = false;
  tell();
  const n = hits[now];
  const p = await reveal(n);
  if (!p || hits[now] !== n) return;
  lines.querySelector(".now")?.classList.remove("now");
  mark(p);
  p.scrollIntoView({ block: "center" });
}

let typed = 0;
find.addEventListener("input", () => {
  clearTimeout(typed);
  typed = setTimeout(search, 120);
});
find.addEventListener("keydown", async (event) => {
  if (event.key === "Enter") {
    event.preventDefault();
    clearTimeout(typed);
    if (text !== find.value.toLowerCase()) await search();
    go(event.shiftKey ? -1 : 1);
  } else if (event.key === "Escape") {
    find.value = "";
    search();
    find.blur();
  }
});
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, select, textarea")) return;
  event.preventDefault();
  find.focus();
});
find.hidden = false;
