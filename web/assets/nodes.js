// A page outlives the node that served it. The page names the other nodes, and holds a ticket
// with which they let it read on what it shows, and nothing else.

let nodes = []; // the first, "", is the page's own
let ticket = "";
let pass = "";
let at = 0;
let allowed = null; // the nodes that the page was served with: its policy lets it reach no others

// renew takes the nodes that are there now, and a ticket that is good for longer.
export function renew(page) {
  if (at !== 0) return; // another node's page has neither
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

// alone reports whether the page knows no other node.
export const alone = () => nodes.length < 2;

// A ticket is good for 15 minutes, and a page is watched for longer.
const renewEvery = 5 * 60_000; // ms
async function renewTicket() {
  if (!pass) return;
  try {
    const response = await fetch(new URL("/ticket", nodes[at] || location.href), { method: "POST", body: new URLSearchParams({ pass }) });
    if (response.ok) ticket = await response.text();
  } catch {
    // No answer: whoever is asked next gives one.
  }
}
setInterval(renewTicket, renewEvery);

// address is where a path is read now.
export function address(path) {
  if (at === 0) return new URL(path, location.href);
  const url = new URL(path, nodes[at]);
  url.searchParams.set("ticket", ticket);
  return url;
}

// A stream does not tell why there is none: whoever was signed out is asked to sign in.
async function mayBeSignedOut() {
  const page = address(location.pathname + location.search);
  try {
    const response = await fetch(page, { signal: AbortSignal.timeout(answerWithin) });
    if (response.status === 401) location.assign(new URL(location.pathname + location.search, page));
  } catch {
    // The node is away.
  }
}

function next() {
  at = (at + 1) % nodes.length;
  renewTicket(); // a machine that was asleep has an old one
  document.documentElement.classList.toggle("elsewhere", at !== 0);
  let note = document.getElementById("elsewhere");
  if (at === 0) {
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
  link.href = new URL(location.pathname + location.search, nodes[at]);
  link.textContent = new URL(nodes[at]).host;
  note.replaceChildren("The node that served this page does not answer. It goes on from another: to press buttons, open it at ", link, ".");
}

// Links lead to a node that answers.
document.addEventListener("click", (event) => {
  const link = event.target.closest?.('a[href^="/"]');
  if (at !== 0 && link) link.href = new URL(link.getAttribute("href"), nodes[at]);
}, true);

// reload loads the page anew, from a node that answers.
export function reload() {
  if (at === 0) location.reload();
  else location.assign(new URL(location.pathname + location.search, nodes[at]));
}

export const answerWithin = 15_000; // ms: a long log is read whole before its first lines come
export const askAgainAfter = 1000; // ms, for what could not be had

// read fetches what url() says, from another node where the one that is asked does not answer. It is
// null where none does.
export async function read(url, stop = new AbortController().signal) {
  for (let tries = 0; tries < Math.max(nodes.length, 2); tries++) {
    const asked = at;
    try {
      return await fetch(url(), { signal: AbortSignal.any([stop, AbortSignal.timeout(answerWithin)]) });
    } catch {
      if (stop.aborted) return null;
      if (at === asked && nodes.length > 1) next();
    }
  }
  return null;
}

const patience = 4000; // ms that a node has to answer: one whose machine is off says nothing
const silentFor = 45_000; // ms without a word, of three signs of life: a machine without power closes nothing
const hiddenFor = 20_000; // ms: a browser has few connections to a node, and many tabs share them

// open keeps a stream of events open while the page is seen. Where its node fails twice, it
// goes on at the next one, from where path() says.
export function open(path, { opened, lost, events }) {
  let source = null;
  let timer = 0;
  let quiet = 0; // the timer of a stream that is open
  let misses = 0;
  let over = false;
  let asked = 0;

  function drop() {
    clearTimeout(timer);
    clearTimeout(quiet);
    source?.close();
    source = null;
  }
  function heard() {
    clearTimeout(quiet);
    quiet = setTimeout(miss, silentFor);
  }
  function connect() {
    drop();
    if (document.hidden) return; // seen() connects
    asked = at;
    source = new EventSource(address(path()));
    timer = setTimeout(miss, patience);
    source.onopen = () => {
      clearTimeout(timer);
      misses = 0;
      heard();
      opened?.();
    };
    source.onerror = miss;
    for (const [name, handle] of Object.entries({ ping() {}, ...events })) {
      source.addEventListener(name, (event) => {
        heard();
        handle(event);
      });
    }
  }
  function miss() {
    drop();
    if (over) return;
    lost?.();
    misses++;
    if (misses > 1 && at === asked) {
      mayBeSignedOut();
      next();
    }
    timer = setTimeout(connect, Math.min(150 * misses, 3000));
  }
  function seen() {
    if (over) return;
    clearTimeout(timer);
    if (!document.hidden) {
      if (source?.readyState !== EventSource.OPEN) connect();
    } else {
      timer = setTimeout(drop, hiddenFor);
    }
  }
  document.addEventListener("visibilitychange", seen);
  connect();
  return {
    close() {
      over = true;
      drop();
      document.removeEventListener("visibilitychange", seen);
    },
  };
}
