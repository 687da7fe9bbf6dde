// The log page: streams new lines and keeps the end of the log in view.

import { checkNewLine, showMatchCount } from "./find.js";
import { commandRenderer, endFold, mayBeCommand, newFold } from "./folds.js";
import { lines, endChunk, newChunk, freeLines, unfold } from "./lines.js";
import { address, responseTimeout, retryDelay, open, reload } from "./nodes.js";

const follow = document.getElementById("follow");
const connectionStatus = document.getElementById("link");
const names = lines.dataset.steps.split("\n");
const timed = lines.classList.contains("timed");
const maxGroups = 200; // same as in package book
const mixed = -2;

let count = Number(lines.dataset.lines);
let attempt = Number(lines.dataset.attempt);
const printed = [...lines.querySelectorAll("details[data-step]")].filter((d) => d.querySelector(".chunk")); // the other steps have no output yet
let groups = printed.length;
let group = printed.at(-1);
let fold = group?.querySelector(":scope > .fold.unended:last-child") ?? null; // the ::group:: that receives new lines
let chunk = (fold ?? group)?.querySelector(":scope > div.chunk:last-child") ?? null;
if (lines.dataset.stream) chunk?.classList.add("last"); // still growing, so it must not be unloaded
let lastStep = Math.max(-1, ...printed.map((d) => Number(d.dataset.step)));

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
    name.textContent = step === mixed ? "Parallel steps" : step < 0 ? "Preparing" : (names[step] ?? `Step ${step + 1}`);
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
  continueIn(null);
}

// continueIn puts further lines into a fold, or directly into the step's section if next is null.
function continueIn(next) {
  endChunk(chunk);
  chunk = null;
  fold = next;
}

// The number of each step's unfinished line. The step's next event continues that line.
const partial = new Map((lines.dataset.partial?.match(/\S+/g) ?? []).map((pair) => pair.split(":").map(Number)));

function extend(line) {
  const p = document.getElementById(`L${partial.get(line.step)}`);
  if (!line.partial) partial.delete(line.step);
  if (!p) return null; // not loaded; the server sends the whole line when it is needed
  if (line.overwrite && line.html) p.replaceChildren(p.firstChild);
  p.insertAdjacentHTML("beforeend", line.html ?? "");
  p.normalize();
  checkNewLine(p);
  return p;
}

// add adds a line or continues one, and returns its element.
function add(line) {
  if (partial.has(line.step)) return extend(line);
  if (line.command) line.step = line.command_step ?? 0;
  const groupStep = Number(group?.dataset.step);
  if (!group || (line.step >= 0 && line.step !== groupStep && groupStep !== mixed)) newGroup(line.step);
  else if (fold && line.step >= 0 && line.step !== Number(fold.dataset.printedBy)) continueIn(null);
  if (freeLines(chunk) <= 0) {
    endChunk(chunk);
    chunk = newChunk(fold ?? group);
  }
  if (line.step > lastStep) {
    lastStep = line.step;
    refresh();
  }
  count++;
  const p = document.createElement("p");
  p.id = `L${count}`;
  if (line.step < 0) p.className = "own";
  if (line.command) p.className = "command";
  if (line.partial) partial.set(line.step, count);
  // The HTML is server-rendered and escaped: text and spans with classes.
  p.innerHTML = `<a href="#L${count}">${count}</a>${line.html ?? ""}`;
  if (timed && !line.time.startsWith("0001")) p.firstChild.dataset.time = new Date(line.time).toISOString().slice(11, 23);
  chunk.append(p);
  checkNewLine(p);
  return p;
}

const failureLine = () => document.getElementById(`L${document.getElementById("state").dataset.failure}`);

// applyCommand starts or ends a group at line p, which is the last line.
function applyCommand(command, p, step) {
  if (!command || command.matches(".annotation")) return;
  if (fold) endFold(fold, follow.checked && !fold.contains(failureLine())); // the failure can be known before its line
  continueIn(command.matches(".group") ? newFold(group, p, step) : null);
}

// Batch the lines that arrive within one frame.
let pendingLines = [];
let flushScheduled = false;
let flushed = Promise.resolve(); // a batch can wait for the server, and the next one must follow it
function flush() {
  flushed = flushed.then(addPendingLines).catch(reportError);
  return flushed;
}
async function addPendingLines() {
  flushScheduled = false;
  const batch = pendingLines;
  pendingLines = [];
  const renderCommand = commandRenderer();
  for (const line of batch) {
    const p = add(line);
    if (p && !line.partial && line.step >= 0 && mayBeCommand(p)) applyCommand(await renderCommand(p), p, line.step);
  }
  showMatchCount();
  if (follow.checked) scrollToEnd();
}
function scheduleFlush() {
  if (flushScheduled) return;
  flushScheduled = true;
  if (document.hidden) setTimeout(flush, 50); // hidden pages get no animation frames
  else requestAnimationFrame(flush);
}

// Scroll to the last line itself: the heights of earlier chunks are estimates until they have been
// rendered.
function scrollToEnd() {
  const last = document.getElementById(`L${count}`);
  if (!last) return;
  group.open = true;
  (last.closest(".fold:not([open])") ?? last).scrollIntoView({ block: "end" });
}

// The attempt and step headers are rendered by the server.
let refreshing = false;
let refreshPending = false;
let retry = 0;
async function refresh() {
  if (refreshing) {
    refreshPending = true;
    return;
  }
  refreshing = true;
  do {
    refreshPending = false;
    clearTimeout(retry);
    try {
      const url = address(lines.dataset.heads);
      url.searchParams.set("seen", lastStep);
      const response = await fetch(url, { signal: AbortSignal.timeout(responseTimeout) });
      if (response.status >= 500) throw new Error(response.statusText);
      if (response.ok) showHeaders(await response.text());
    } catch {
      retry = setTimeout(refresh, retryDelay); // no further event may arrive
    }
  } while (refreshPending);
  refreshing = false;
}

function showHeaders(html) {
  const heads = document.getElementById("heads");
  heads.innerHTML = html;
  for (const sum of lines.querySelectorAll(".sum[data-of]")) {
    const from = document.getElementById(sum.dataset.of);
    if (from) sum.innerHTML = from.innerHTML;
    if (from?.dataset.name) sum.previousElementSibling.textContent = from.dataset.name;
  }
  // The steps of a workflow get their names when they are reached.
  heads.querySelectorAll("[data-name]").forEach((step, n) => { names[n] = step.dataset.name; });
  const behind = "ended" in lines.dataset && !("ended" in document.getElementById("state").dataset);
  if (behind) retry = setTimeout(refresh, retryDelay); // the stream came from the leader; this node lags
  const jump = document.getElementById("failure");
  const failure = document.getElementById("state").dataset.failure;
  if (failure) {
    jump.href = `#L${failure}`;
    jump.hidden = false;
    const p = failureLine();
    if (p) unfold(p);
  }
}

// A broken stream is reopened, on this or another node, after the last line received.
let lastEventId = "";
function path() {
  const url = new URL(lines.dataset.stream, location.href);
  if (lastEventId) {
    const [n, offset] = lastEventId.split("/");
    url.searchParams.set("offset", offset);
    if (!url.searchParams.has("attempt")) url.searchParams.set("last", `${n}/${offset}`);
  }
  return url.pathname + url.search;
}

function onLine(event) {
  const line = JSON.parse(event.data);
  if (reloadIfRetried(line)) return;
  attempt = line.attempt;
  lastEventId = event.lastEventId;
  pendingLines.push(line);
  scheduleFlush();
}

// reloadIfRetried reloads the page if the job has a newer attempt.
function reloadIfRetried(update) {
  if (attempt === 0 || !(update.attempt > attempt)) return false;
  stream.close();
  reload();
  return true;
}

let lastProblem = ""; // if it comes just before the end, it says why the log is incomplete

async function end(event) {
  if (reloadIfRetried(JSON.parse(event.data))) return;
  stream.close();
  await flush();
  connectionStatus.textContent = lastProblem;
  document.getElementById("following").hidden = true;
  lines.dataset.ended = "";
  refresh();
}

let stream = null;
function connect() {
  stream = open(path, {
    opened() {
      connectionStatus.textContent = "live";
      refresh();
    },
    lost() {
      connectionStatus.textContent = "reconnecting…";
    },
    events: {
      line(event) {
        lastProblem = "";
        onLine(event);
      },
      status(event) {
        lastProblem = "";
        if (!reloadIfRetried(JSON.parse(event.data))) refresh();
      },
      problem(event) {
        lastProblem = JSON.parse(event.data).detail;
        connectionStatus.textContent = lastProblem;
      },
      end,
    },
  });
}

// Stop following when the user scrolls up or jumps to a line.
addEventListener("wheel", (event) => { if (event.deltaY < 0) follow.checked = false; }, { passive: true });
addEventListener("touchmove", () => { follow.checked = false; }, { passive: true });
addEventListener("keydown", (event) => { if (["ArrowUp", "PageUp", "Home"].includes(event.key)) follow.checked = false; });
addEventListener("hashchange", () => { follow.checked = false; });
follow.addEventListener("change", () => { if (follow.checked) scrollToEnd(); });

if (lines.dataset.stream) {
  document.getElementById("following").hidden = false;
  follow.checked = location.hash === "";
  if (follow.checked) scrollToEnd();
  connect();
}
