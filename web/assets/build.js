// The build view: the list of jobs, its keys and its filter, and live updates until the build ends.

const { events } = document.getElementById("build").dataset;
const selected = document.getElementById("job")?.dataset.job;
const list = document.getElementById("job-list");
const filter = document.getElementById("job-filter");
const minFilteredJobs = 12;
const rows = () => [...list.querySelectorAll("a.job-row")];

// A link such as /builds/42#job-42.1 names a job in the fragment, which the server does not see.
function openLinkedJob() {
  const row = rows().find((a) => a.id && `#${a.id}` === location.hash);
  if (row?.ariaCurrent) history.replaceState(null, "", location.pathname + location.search);
  else if (row) location.replace(row.href);
}
addEventListener("hashchange", openLinkedJob);
openLinkedJob();

// The default job of an unfinished build changes. A reload or a link to a line must show the same one.
if (events && selected && location.pathname.startsWith("/builds/")) {
  const url = new URL(location.href);
  url.searchParams.set("job", selected);
  history.replaceState(null, "", url);
}

function applyFilter() {
  const words = filter.value.toLowerCase().split(/\s+/);
  const jobs = rows().slice(1); // the overview stays
  filter.hidden = jobs.length < minFilteredJobs;
  for (const row of jobs) {
    const text = `${row.querySelector("b").textContent} ${row.title}`.toLowerCase();
    row.hidden = !words.every((word) => text.includes(word));
  }
  for (const group of list.querySelectorAll("section, details")) {
    group.hidden = !group.querySelector("a:not([hidden])");
  }
}
filter.addEventListener("input", () => {
  applyFilter();
  for (const group of list.querySelectorAll("details")) group.open = filter.value !== "" || group.querySelector("[aria-current]") !== null;
});
filter.addEventListener("keydown", (event) => {
  if (event.key === "Enter") list.querySelector("section a:not([hidden])")?.click();
});

// Each job is a page of its own, so the list's state is passed on to the next page of the same build.
const overviewURL = rows()[0].getAttribute("href");
function saveList() {
  const open = [...list.querySelectorAll("details[open]")].map((group) => group.dataset.key);
  sessionStorage.setItem("job-list", JSON.stringify({ overviewURL, filter: filter.value, open, top: list.scrollTop }));
}
addEventListener("pagehide", saveList);
filter.addEventListener("input", saveList); // a busy browser can load the next page before pagehide
function restoreList() {
  const saved = JSON.parse(sessionStorage.getItem("job-list"));
  if (saved?.overviewURL !== overviewURL) return;
  filter.value = saved.filter;
  for (const group of list.querySelectorAll("details")) group.open ||= saved.open.includes(group.dataset.key);
  applyFilter();
  list.scrollTop = saved.top;
}

// showSelectedRow scrolls only the list: scrollIntoView would also move the page.
function showSelectedRow() {
  const row = list.querySelector("[aria-current]").getBoundingClientRect();
  const box = list.getBoundingClientRect();
  const bottom = Math.min(box.bottom, innerHeight);
  if (row.height > 0 && (row.top < box.top + filter.offsetHeight || row.bottom > bottom)) list.scrollTop += row.top - (box.top + bottom) / 2;
}
list.addEventListener("toggle", showSelectedRow);

// The row whose page is loading. Another key press continues from there.
let target = "";
addEventListener("pageshow", () => { target = ""; });
document.addEventListener("keydown", (event) => {
  const step = { j: 1, k: -1 }[event.key];
  if (!step || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.closest("input:not([type=checkbox]), select, textarea")) return;
  const all = step > 0 ? rows() : rows().reverse();
  const current = all.findIndex((row) => (target ? row.pathname === target : row.ariaCurrent));
  const next = all.slice(current + 1).find((row) => !row.hidden);
  if (!next) return;
  target = next.pathname;
  next.click();
});
document.getElementById("job-keys").hidden = false;

// Counts on between updates. Must match formatDuration in format.go.
function tickRunningJobs() {
  for (const el of list.querySelectorAll("[data-seconds]")) {
    const s = ++el.dataset.seconds;
    const min = Math.floor(s / 60);
    if (min === 0) el.textContent = `${s.toFixed(s < 10 ? 1 : 0)} s`;
    else el.textContent = min < 60 ? `${min} min ${s % 60} s` : `${Math.floor(min / 60)} h ${min % 60} min`;
  }
}

// A retry can reopen a job that never ran. The page has no stream for its log then, and no lines to lose.
function isReopened() {
  const lines = document.getElementById("lines")?.dataset;
  return lines?.attempt === "0" && (!lines.stream || "ended" in lines) && !document.querySelector("#lines details, #state[data-ended]");
}

if (events) {
  Promise.all([import("./live.js"), import("./nodes.js")]).then(([{ follow, poll }, { reload }]) => {
    follow(events, { ended: poll(10_000) });
    document.addEventListener("narwhal:fresh", () => (isReopened() ? reload() : applyFilter()));
  });
  setInterval(tickRunningJobs, 1000);
}
applyFilter();
restoreList();
showSelectedRow();
