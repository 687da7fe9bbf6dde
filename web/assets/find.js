// Log search. The server searches the whole log. Matching lines are highlighted, and Enter moves
// to the next match.

import { address, read } from "./nodes.js";
import { onLineLoaded, lines, lineNumber, reveal } from "./lines.js";

const find = document.getElementById("find");
const found = document.getElementById("found");

let text = ""; // the current search text
let hits = []; // matching line numbers
let marked = new Set(); // hits, as a set
let unlisted = 0; // matches beyond those that the server listed
let searched = 0; // lines that the server searched; may be more than the page has
let current = -1; // index of the selected hit
let lastSearchId = 0;
let stop = new AbortController(); // aborts the running search
let missingNote = ""; // why part of the log was not searched

const matches = (p) => p.textContent.toLowerCase().includes(text, p.firstChild.textContent.length);

function mark(p) {
  const n = lineNumber(p);
  p.classList.toggle("hit", marked.has(n));
  p.classList.toggle("now", current >= 0 && hits[current] === n);
}
onLineLoaded(mark);

function markAll() {
  for (const p of lines.querySelectorAll(".chunk > p")) mark(p);
}

// checkNewLine highlights a new line if it matches.
export function checkNewLine(p) {
  if (!text) return;
  if (lineNumber(p) <= searched) {
    mark(p);
    return;
  }
  if (marked.has(lineNumber(p)) || !matches(p)) return; // a partial line is added again when it grows
  if (unlisted > 0) {
    unlisted++;
    return;
  }
  hits.push(lineNumber(p));
  marked.add(lineNumber(p));
  mark(p);
}

export function showMatchCount() {
  const all = hits.length + unlisted;
  if (!text) found.textContent = "";
  else if (current < 0) found.textContent = `${all} lines${missingNote}`;
  else found.textContent = `${current + 1} of ${all}`;
}

async function search() {
  const searchId = ++lastSearchId;
  stop.abort();
  stop = new AbortController();
  const wanted = find.value.toLowerCase();
  let result = { lines: [], total: 0, searched: Infinity };
  if (wanted) {
    const response = await read(() => {
      const url = address(lines.dataset.find);
      url.searchParams.set("q", wanted);
      return url;
    }, stop.signal);
    result = response?.ok && await response.json().catch(() => null); // aborted by a newer search, or the node failed
    if (searchId !== lastSearchId) return;
    if (!result) {
      found.textContent = "search failed; try again";
      return;
    }
  }
  text = wanted;
  current = -1;
  searched = result.searched;
  hits = result.lines;
  marked = new Set(hits);
  unlisted = result.total - hits.length;
  missingNote = result.missing ? ` (part of the log was not searched): ${result.missing}` : "";
  for (const p of [...lines.querySelectorAll(".chunk > p")].reverse()) { // lines that arrived during the search
    if (lineNumber(p) <= searched) break;
    checkNewLine(p);
  }
  hits.sort((a, b) => a - b);
  markAll();
  showMatchCount();
}

async function selectHit(step) {
  if (hits.length === 0) return;
  const from = current < 0 && step < 0 ? 0 : current;
  current = (from + step + hits.length) % hits.length;
  document.getElementById("follow").checked = false;
  showMatchCount();
  const n = hits[current];
  const p = await reveal(n);
  if (!p || hits[current] !== n) return;
  lines.querySelector(".now")?.classList.remove("now");
  mark(p);
  p.scrollIntoView({ block: "center" });
}

let debounceTimer = 0;
find.addEventListener("input", () => {
  clearTimeout(debounceTimer);
  debounceTimer = setTimeout(search, 120);
});
find.addEventListener("keydown", async (event) => {
  if (event.key === "Enter") {
    event.preventDefault();
    clearTimeout(debounceTimer);
    if (text !== find.value.toLowerCase()) await search();
    selectHit(event.shiftKey ? -1 : 1);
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
