// Failover keeps a page working after the node that served it goes down. The page lists the other
// nodes and holds a ticket that lets it read its own data from them, and nothing else.

let nodes = []; // the first entry, "", is the node that served the page
let ticket = "";
let pass = "";
let current = 0;
let allowed = null; // the nodes listed at page load; the CSP blocks all others

// renew takes the current node list and a fresh ticket from a reloaded page.
export function renew(page) {
  if (current !== 0) return; // a page from another node has neither
  const meta = (name) => page.querySelector(`meta[name="${name}"]`)?.content ?? "";
  const others = meta("narwhal-nodes").split(" ").filter(Boolean);
  allowed ??= others;
  const reachable = others.filter((node) => allowed.includes(node));
  if (reachable.length === 0 && others.length > 0) {
    location.reload();
    return;
  }
  nodes = ["", ...reachable];
  ticket = meta("narwhal-ticket");
  pass = meta("narwhal-pass");
}
renew(document);

// hasNoPeers reports whether the page has no node to fail over to.
export const hasNoPeers = () => nodes.length < 2;

// A ticket expires after 15 minutes, and pages stay open longer.
const renewInterval = 5 * 60_000; // ms
async function renewTicket() {
  if (!pass) return;
  try {
    const response = await fetch(new URL("/ticket", nodes[current] || location.href), { method: "POST", body: new URLSearchParams({ pass }) });
    if (response.ok) ticket = await response.text();
  } catch {
    // No response. The ticket is renewed on failover to the next node.
  }
}
setInterval(renewTicket, renewInterval);

// address returns the URL of a path on the current node.
export function address(path) {
  if (current === 0) return new URL(path, location.href);
  const url = new URL(path, nodes[current]);
  url.searchParams.set("ticket", ticket);
  return url;
}

// EventSource does not report why it failed. If the session has expired, show the sign-in page.
async function redirectIfSignedOut() {
  const page = address(location.pathname + location.search);
  try {
    const response = await fetch(page, { signal: AbortSignal.timeout(responseTimeout) });
    if (response.status === 401) location.assign(new URL(location.pathname + location.search, page));
  } catch {
    // The node is unreachable.
  }
}

function failOver() {
  current = (current + 1) % nodes.length;
  renewTicket(); // the ticket may have expired while the computer was asleep
  document.documentElement.classList.toggle("elsewhere", current !== 0);
  let note = document.getElementById("elsewhere");
  if (current === 0) {
    note?.remove();
    return;
  }
  if (!note) {
    note = document.createElement("p");
    note.id = "elsewhere";
    note.className = "note wait";
    note.setAttribute("role", "status");
    document.getElementById("main").prepend(note);
  }
  const link = document.createElement("a");
  link.href = new URL(location.pathname + location.search, nodes[current]);
  link.textContent = new URL(nodes[current]).host;
  note.replaceChildren("The node that served this page is not responding. Updates now come from another node. To use the buttons, open the page at ", link, ".");
}

// After a failover, point links at the current node.
document.addEventListener("click", (event) => {
  const link = event.target.closest?.('a[href^="/"]');
  if (current !== 0 && link) link.href = new URL(link.getAttribute("href"), nodes[current]);
}, true);

// reload reloads the page from the current node.
export function reload() {
  if (current === 0) location.reload();
  else location.assign(new URL(location.pathname + location.search, nodes[current]));
}

export const responseTimeout = 15_000; // ms; the server reads a long log in full before it responds
export const retryDelay = 1000; // ms

// read fetches url(), and fails over to the next node if the current one does not respond. It
// returns null if no node responds.
export async function read(url, stop = new AbortController().signal) {
  for (let tries = 0; tries < Math.max(nodes.length, 2); tries++) {
    const requestedNode = current;
    try {
      return await fetch(url(), { signal: AbortSignal.any([stop, AbortSignal.timeout(responseTimeout)]) });
    } catch {
      if (stop.aborted) return null;
      if (current === requestedNode && nodes.length > 1) failOver();
    }
  }
  return null;
}

const connectTimeout = 4000; // ms; a host that is powered off never refuses the connection
const idleTimeout = 45_000; // ms, or three pings; a host that loses power does not close its connections
const hiddenTimeout = 3000; // ms; all tabs share the browser's six connections to a node, and a page can use two

// open keeps an event stream open while the page is visible. After two failures it moves to the
// next node and resumes at path().
export function open(path, { opened, lost, events }) {
  let source = null;
  let timer = 0;
  let idleTimer = 0; // fires if the open stream stays silent
  let failures = 0;
  let closed = false;
  let requestedNode = 0;

  function disconnect() {
    clearTimeout(timer);
    clearTimeout(idleTimer);
    source?.close();
    source = null;
  }
  function resetIdleTimer() {
    clearTimeout(idleTimer);
    idleTimer = setTimeout(onFailure, idleTimeout);
  }
  function connect() {
    disconnect();
    if (document.hidden) return; // onVisibilityChange connects later
    requestedNode = current;
    source = new EventSource(address(path()));
    timer = setTimeout(onFailure, connectTimeout);
    source.onopen = () => {
      clearTimeout(timer);
      failures = 0;
      resetIdleTimer();
      opened?.();
    };
    source.onerror = onFailure;
    for (const [name, handle] of Object.entries({ ping() {}, ...events })) {
      source.addEventListener(name, (event) => {
        resetIdleTimer();
        handle(event);
      });
    }
  }
  function onFailure() {
    disconnect();
    if (closed) return;
    lost?.();
    failures++;
    if (failures > 1 && current === requestedNode) {
      redirectIfSignedOut();
      failOver();
    }
    timer = setTimeout(connect, Math.min(150 * failures, 3000));
  }
  function onVisibilityChange() {
    if (closed) return;
    clearTimeout(timer);
    if (!document.hidden) {
      if (source?.readyState !== EventSource.OPEN) connect();
    } else {
      timer = setTimeout(disconnect, hiddenTimeout);
    }
  }
  document.addEventListener("visibilitychange", onVisibilityChange);
  addEventListener("pagehide", disconnect); // a page that is kept for the Back button runs no timers
  connect();
  return {
    close() {
      closed = true;
      disconnect();
      document.removeEventListener("visibilitychange", onVisibilityChange);
    },
  };
}
