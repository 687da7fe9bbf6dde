// Keeps a page up to date. On each event the page is fetched again, and the elements marked data-
// live are replaced. The server does all the rendering.

import { address, hasNoPeers, responseTimeout, retryDelay, open, renew } from "./nodes.js";

// A page can name a cheaper URL that has the same live parts.
const source = document.querySelector("[data-refresh]")?.dataset.refresh;

let refreshing = false;
let refreshPending = false;
let retry = 0;
let index = ""; // Raft index of the last event; a refresh must not be older, even without a leader

export async function refresh() {
  if (refreshing) {
    refreshPending = true;
    return;
  }
  refreshing = true;
  do {
    refreshPending = false;
    clearTimeout(retry);
    let response = null;
    try {
      const url = address(source ?? location.pathname + location.search);
      if (index) url.searchParams.set("index", index);
      response = await fetch(url, { signal: AbortSignal.timeout(responseTimeout) });
      if (response.status === 401 && response.url.startsWith(location.origin + "/")) {
        location.assign(location.pathname + location.search); // shows the sign-in page
        return;
      }
      if (!response.ok) throw new Error(response.statusText);
      const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
      await released;
      replace(fresh);
    } catch {
      onFailure();
      const gone = response?.status === 404;
      if (streaming && !gone) retry = setTimeout(refresh, retryDelay); // no further event may arrive
    }
    if (refreshPending) await new Promise((done) => setTimeout(done, 100)); // coalesce bursts of events
  } while (refreshPending);
  refreshing = false;
}

// A page that can't fail over shows a notice when its node is unreachable.
let streaming = false;
let failures = 0;
function onFailure() {
  failures++;
  if ((streaming && !hasNoPeers()) || failures < 2 || document.getElementById("stale")) return;
  const note = document.createElement("p");
  note.id = "stale";
  note.className = "note wait";
  note.setAttribute("role", "status");
  note.textContent = "This node is not responding. The page may be out of date.";
  document.getElementById("main").prepend(note);
}

// path returns the child indexes from part to el. It is used to restore the focus.
function path(part, el) {
  const indexes = [];
  for (; el && el !== part; el = el.parentElement) indexes.unshift([...el.parentElement.children].indexOf(el));
  return indexes;
}

// Delay updates during a click: replacing a button between press and release would lose the click.
let released = null;
document.addEventListener("pointerdown", (event) => {
  if (event.button !== 0 || !event.target.closest("a, button, summary")) return;
  const controller = new AbortController();
  released = new Promise((done) => {
    for (const name of ["pointerup", "pointercancel", "contextmenu"]) {
      addEventListener(name, () => { controller.abort(); setTimeout(done); }, { signal: controller.signal }); // resolves after the click event
    }
  });
});

// A part is replaced only if its HTML changed, which preserves typed text. Idempotency keys differ
// in every response, so the comparison ignores them.
const comparableHTML = (part) => part.innerHTML.replaceAll(/<input type="hidden" name="key"[^>]*>/g, "");
const served = new Map([...document.querySelectorAll("[data-live][id]")].map((part) => [part.id, comparableHTML(part)]));

// restoreComments copies the text and the cursor of each old comment field to the new one with the same label. It
// returns the field that replaces the focused element, if any.
function restoreComments(oldFields, newFields, focus) {
  let focused = null;
  for (const field of newFields) {
    const old = oldFields.find((f) => f.getAttribute("aria-label") === field.getAttribute("aria-label"));
    if (!old) continue;
    field.value = old.value;
    field.setSelectionRange(old.selectionStart, old.selectionEnd, old.selectionDirection);
    if (old === focus) focused = field;
  }
  return focused;
}

// A details element keeps its state across updates. If its text can change, it needs a data-key.
const detailsKey = (details) => details.dataset.key ?? details.textContent;

function replace(fresh) {
  renew(fresh);
  failures = 0;
  document.getElementById("stale")?.remove();
  for (const part of document.querySelectorAll("[data-live][id]")) {
    const next = fresh.getElementById(part.id);
    if (!next || comparableHTML(next) === served.get(part.id)) continue;
    served.set(part.id, comparableHTML(next));
    const focus = part.contains(document.activeElement) ? document.activeElement : null;
    const href = focus?.getAttribute("href");
    const nth = href ? [...part.querySelectorAll(`[href="${CSS.escape(href)}"]`)].indexOf(focus) : 0;
    const indexes = focus ? path(part, focus) : [];
    const open = new Map([...part.querySelectorAll("details")].map((d) => [detailsKey(d), d.open]));
    const { scrollLeft: left, scrollTop: top } = part.querySelector(".graph") ?? {};
    const comments = () => [...part.querySelectorAll('input[name="comment"]')];
    const typed = comments();
    part.innerHTML = next.innerHTML;
    const focusedComment = restoreComments(typed, comments(), focus);
    part.querySelector(".graph")?.scrollTo({ left, top });
    for (const d of part.querySelectorAll("details")) d.open = open.get(detailsKey(d)) ?? d.open;
    if (focus) {
      const same = href ? part.querySelectorAll(`[href="${CSS.escape(href)}"]`)[nth] : focusedComment;
      (same ?? indexes.reduce((el, i) => el?.children[i], part))?.focus({ preventScroll: true });
    }
  }
  document.dispatchEvent(new Event("narwhal:fresh"));
}

// poll refreshes periodically while the page is visible, and returns a function that stops it.
// Estimates, wait reasons and webhooks that start no build change without an event.
export function poll(interval) {
  const timer = setInterval(() => { if (!document.hidden) refresh(); }, interval); // ms
  return () => clearInterval(timer);
}

// follow refreshes on each stream event for a wanted build, until the "end" event.
export function follow(url, { wanted = () => true, ended = () => {} } = {}) {
  streaming = true;
  const stream = open(() => url, {
    opened() {
      index = ""; // the index restarts after a restore from backup
      refresh();
    },
    lost: onFailure,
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
