// The page that makes a node leave. The form's request lasts until the node has left, so it is sent
// in the background while the page polls for progress.

const pollInterval = 500; // ms
const parse = async (response) => new DOMParser().parseFromString(await response.text(), "text/html");
let sending = false;

function showProgress(text) {
  const note = document.getElementById("progress");
  if (note.textContent !== text) note.textContent = text;
  note.hidden = false;
}

function showPage(page) {
  document.getElementById("main").replaceChildren(...page.getElementById("main").childNodes);
}

async function poll() {
  const shown = document.querySelector("#progress:not([hidden])");
  if (shown) {
    try {
      const page = await parse(await fetch(location.pathname, { headers: { Accept: "text/html" } }));
      const text = page.getElementById("progress")?.textContent;
      if (shown.isConnected && text) showProgress(text);
      else if (shown.isConnected && !sending) showPage(page); // another client's request has ended
    } catch {
      if (shown.isConnected && !sending) showProgress("The node is not responding. Check the cluster page on another node.");
    }
  }
  setTimeout(poll, pollInterval);
}
poll();

document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (form.id !== "leave") return;
  event.preventDefault();
  if (sending) return;
  sending = true;
  form.hidden = true;
  document.getElementById("error")?.remove();
  showProgress("Checking that the node can leave.");
  try {
    showPage(await parse(await fetch(form.action, { method: "POST", headers: { Accept: "text/html" }, body: new URLSearchParams(new FormData(form)) })));
  } catch {
    // The request was interrupted. The next poll shows the node's state.
  }
  sending = false;
});
