// Keeps a page as the server has it now. On a sign the page is loaded again, and what is
// marked data-live takes the place of what was there: all words and shapes are the server's.

import { address, alone, answerWithin, askAgainAfter, open, renew } from "./nodes.js";

let asking = false;
let again = false;
let retry = 0;
let index = ""; // of the last event: a refresh must not be older, even if there is no leader

export async function refresh() {
  if (asking) {
    again = true;
    return;
  }
  asking = true;
  do {
    again = false;
    clearTimeout(retry);
    let response = null;
    try {
      const url = address(location.pathname + location.search);
      if (index) url.searchParams.set("index", index);
      response = await fetch(url, { signal: AbortSignal.timeout(answerWithin) });
      if (response.status === 401 && response.url.startsWith(location.origin + "/")) {
        location.assign(location.pathname + location.search); // to sign in
        return;
      }
      if (!response.ok) throw new Error(response.statusText);
      const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
      await released;
      replace(fresh);
    } catch {
      missed();
      const gone = response?.status === 404;
      if (follows && !gone) retry = setTimeout(refresh, askAgainAfter); // the sign may have been the last
    }
    if (again) await new Promise((done) => setTimeout(done, 100)); // many signs make few pages
  } while (again);
  asking = false;
}

// A page that doesn't go on from another node says when its own is away.
let follows = false;
let misses = 0;
function missed() {
  misses++;
  if ((follows && !alone()) || misses < 2 || document.getElementById("stale")) return;
  const note = document.createElement("p");
  note.id = "stale";
  note.className = "note wait";
  note.setAttribute("role", "status");
  note.textContent = "This node does not answer; this is how it stood.";
  document.getElementById("main").prepend(note);
}

// path names an element within a part, so that the focus stays where it was.
function path(part, el) {
  const way = [];
  for (; el && el !== part; el = el.parentElement) way.unshift([...el.parentElement.children].indexOf(el));
  return way;
}

// A click is lost where its button is replaced between press and release.
let released = null;
document.addEventListener("pointerdown", (event) => {
  if (event.button !== 0 || !event.target.closest("a, button, summary")) return;
  const over = new AbortController();
  released = new Promise((done) => {
    for (const name of ["pointerup", "pointercancel", "contextmenu"]) {
      addEventListener(name, () => { over.abort(); setTimeout(done); }, { signal: over.signal }); // after the click
    }
  });
});

// A part stays, with what was typed into it, while the server says the same of it. The keys that
// make a form count once are new each time.
const gist = (part) => part.innerHTML.replaceAll(/<input type="hidden" name="key"[^>]*>/g, "");
const served = new Map([...document.querySelectorAll("[data-live][id]")].map((part) => [part.id, gist(part)]));

function replace(fresh) {
  renew(fresh);
  misses = 0;
  document.getElementById("stale")?.remove();
  for (const part of document.querySelectorAll("[data-live][id]")) {
    const next = fresh.getElementById(part.id);
    if (!next || gist(next) === served.get(part.id)) continue;
    served.set(part.id, gist(next));
    const focus = part.contains(document.activeElement) ? document.activeElement : null;
    const href = focus?.getAttribute("href");
    const way = focus ? path(part, focus) : [];
    const open = [...part.querySelectorAll("details[open]")].map((d) => d.textContent);
    const left = part.firstElementChild?.scrollLeft ?? 0;
    part.innerHTML = next.innerHTML;
    if (part.firstElementChild) part.firstElementChild.scrollLeft = left;
    for (const d of part.querySelectorAll("details")) if (open.includes(d.textContent)) d.open = true;
    if (focus) {
      const same = href ? part.querySelector(`[href="${CSS.escape(href)}"]`) : null;
      (same ?? way.reduce((el, i) => el?.children[i], part))?.focus({ preventScroll: true });
    }
  }
  document.dispatchEvent(new Event("narwhal:fresh"));
}

// look refreshes now and then, while the page is seen: estimates, why a job waits, and webhooks
// that build nothing change without an event. It gives what stops it.
export function look(every) {
  const timer = setInterval(() => { if (!document.hidden) refresh(); }, every); // ms
  return () => clearInterval(timer);
}

// follow refreshes with each of a stream's events that is about something wanted, until the
// event "end".
export function follow(url, { wanted = () => true, ended = () => {} } = {}) {
  follows = true;
  const stream = open(() => url, {
    opened() {
      index = ""; // a cluster that was restored counts anew
      refresh();
    },
    lost: missed,
    events: {
      build(event) {
        index = event.lastEventId;
        if (wanted(JSON.parse(event.data))) refresh();
      },
      end(event) {
        index = event.lastEventId;
        stream.close();
        ended();
        refresh();
      },
    },
  });
}
