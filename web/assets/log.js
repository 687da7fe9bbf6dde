// The page of a job's log: lines as they come, search, and the end in view.

import { added, tell } from "./find.js";
import { lines, newChunk, room } from "./lines.js";
import { address, answerWithin, askAgainAfter, open, reload } from "./nodes.js";

const follow = document.getElementById("follow");
const link = document.getElementById("link");
const names = lines.dataset.steps.split("\n");
const maxGroups = 200; // as in package book
const mixed = -2;

let count = Number(lines.dataset.lines);
let attempt = Number(lines.dataset.attempt);
const printed = [...lines.querySelectorAll("details")].filter((d) => d.querySelector(".chunk")); // other steps are still to come
let groups = printed.length;
let group = printed.at(-1);
let chunk = group?.querySelector(":scope > .chunk:last-of-type") ?? null;
if (lines.dataset.stream) chunk?.classList.add("last"); // lines are added to it: it is not to make room
let seen = Math.max(-1, ...printed.map((d) => Number(d.dataset.step)));

function newGroup(step) {
  if (groups === maxGroups) step = mixed;
  groups++;
  const existing = document.getElementById(`step-${step}`);
  if (existing && !existing.querySelector(".chunk")) {
    group = existing;
    group.open = true;
  } else {
    group = document.createElement("details");
    group.open = true;
    group.dataset.step = step;
    const summary = document.createElement("summary");
    const name = document.createElement("b");
    name.textContent = step === mixed ? "Steps side by side" : step < 0 ? "Preparing" : (names[step] ?? `Step ${step + 1}`);
    const sum = document.createElement("span");
    sum.className = "sum";
    if (step >= 0 && !existing) {
      group.id = `step-${step}`;
      sum.dataset.of = `step-${step}-sum`;
    }
    summary.append(name, sum);
    group.append(summary);
    lines.append(group);
  }
  chunk = newChunk(group, chunk);
}

// The number of each step's unfinished line. The step's next event continues that line.
const partial = new Map((lines.dataset.partial?.match(/\S+/g) ?? []).map((pair) => pair.split(":").map(Number)));

function extend(line) {
  const p = document.getElementById(`L${partial.get(line.step)}`);
  if (!line.partial) partial.delete(line.step);
  if (!p) return; // not loaded; the server sends the whole line when it is needed
  if (line.overwrite && line.html) p.replaceChildren(p.firstChild);
  p.insertAdjacentHTML("beforeend", line.html ?? "");
  p.normalize();
  added(p);
}

function add(line) {
  if (partial.has(line.step)) {
    extend(line);
    return;
  }
  if (line.command) line.step = line.command_step ?? 0;
  const of = Number(group?.dataset.step);
  if (!group || (line.step >= 0 && line.step !== of && of !== mixed)) newGroup(line.step);
  else if (room(chunk) <= 0) chunk = newChunk(group, chunk);
  if (line.step > seen) {
    seen = line.step;
    refresh();
  }
  count++;
  const p = document.createElement("p");
  p.id = `L${count}`;
  if (line.step < 0) p.className = "own";
  if (line.command) p.className = "command";
  if (line.partial) partial.set(line.step, count);
  // The server made this HTML of the line: text, and spans with classes.
  p.innerHTML = `<a href="#L${count}">${count}</a>${line.html ?? ""}`;
  chunk.append(p);
  added(p);
}

// What comes in quick succession is laid out together.
let waiting = [];
let due = false;
function flush() {
  due = false;
  const batch = waiting;
  waiting = [];
  for (const line of batch) add(line);
  tell();
  if (follow.checked) toEnd();
}
function later() {
  if (due) return;
  due = true;
  if (document.hidden) setTimeout(flush, 50); // a page that nobody sees draws no frames
  else requestAnimationFrame(flush);
}

// The last line is asked for by itself: how high the chunks before it are is an estimate
// until they have been seen.
function toEnd() {
  const last = chunk?.lastElementChild;
  if (!last) return;
  group.open = true;
  last.scrollIntoView({ block: "end" });
}

// The words on the attempt and its steps are the server's, and so are their shapes.
let asking = false;
let again = false;
let retry = 0;
async function refresh() {
  if (asking) {
    again = true;
    return;
  }
  asking = true;
  do {
    again = false;
    clearTimeout(retry);
    try {
      const url = address(lines.dataset.heads);
      url.searchParams.set("seen", seen);
      const response = await fetch(url, { signal: AbortSignal.timeout(answerWithin) });
      if (response.status >= 500) throw new Error(response.statusText);
      if (response.ok) show(await response.text());
    } catch {
      retry = setTimeout(refresh, askAgainAfter); // the stream may have ended
    }
  } while (again);
  asking = false;
}

function show(html) {
  const heads = document.getElementById("heads");
  heads.innerHTML = html;
  for (const sum of lines.querySelectorAll(".sum[data-of]")) {
    const from = document.getElementById(sum.dataset.of);
    if (from) sum.innerHTML = from.innerHTML;
  }
  const behind = "ended" in lines.dataset && !("ended" in document.getElementById("state").dataset);
  if (behind) retry = setTimeout(refresh, askAgainAfter); // the stream was the leader's
  const jump = document.getElementById("failure");
  const failure = document.getElementById("state").dataset.failure;
  if (failure) {
    jump.href = `#L${failure}`;
    jump.hidden = false;
  }
}

// The stream. A connection that breaks is opened again, here or at another node, at the
// line after the last that came.
let place = "";
function path() {
  const url = new URL(lines.dataset.stream, location.href);
  if (place) {
    const [n, offset] = place.split("/");
    url.searchParams.set("offset", offset);
    if (!url.searchParams.has("attempt")) url.searchParams.set("last", `${n}/${offset}`);
  }
  return url.pathname + url.search;
}

function take(event) {
  const line = JSON.parse(event.data);
  if (triedAgain(line)) return;
  attempt = line.attempt;
  place = event.lastEventId;
  waiting.push(line);
  later();
}

// triedAgain has the page show the newer attempt, where the job has one.
function triedAgain(now) {
  if (attempt === 0 || !(now.attempt > attempt)) return false;
  stream.close();
  reload();
  return true;
}

function end(event) {
  if (triedAgain(JSON.parse(event.data))) return;
  stream.close();
  flush();
  link.textContent = "";
  document.getElementById("following").hidden = true;
  lines.dataset.ended = "";
  refresh();
}

let stream = null;
function connect() {
  stream = open(path, {
    opened() {
      link.textContent = "live";
      refresh();
    },
    lost() {
      link.textContent = "connecting again…";
    },
    events: {
      line: take,
      status(event) {
        if (!triedAgain(JSON.parse(event.data))) refresh();
      },
      problem(event) {
        link.textContent = JSON.parse(event.data).detail;
      },
      end,
    },
  });
}

// Who goes up wants to read, and not to be taken to the end with each line.
addEventListener("wheel", (event) => { if (event.deltaY < 0) follow.checked = false; }, { passive: true });
addEventListener("touchmove", () => { follow.checked = false; }, { passive: true });
addEventListener("keydown", (event) => { if (["ArrowUp", "PageUp", "Home"].includes(event.key)) follow.checked = false; });
addEventListener("hashchange", () => { follow.checked = false; });
follow.addEventListener("change", () => { if (follow.checked) toEnd(); });

if (lines.dataset.stream) {
  document.getElementById("following").hidden = false;
  follow.checked = location.hash === "";
  if (follow.checked) toEnd();
  connect();
}
