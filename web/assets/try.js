// The API page: each form sends its request and shows the response.

const maxResponseLength = 100000; // characters

function target(form) {
  let path = form.dataset.path;
  const query = new URLSearchParams();
  const headers = {};
  for (const input of form.querySelectorAll("input")) {
    const value = input.value.trim();
    if (input.dataset.in === "path") {
      // Keep the slashes in repository names.
      path = path.replace(`{${input.name}}`, value.split("/").map(encodeURIComponent).join("/"));
    } else if (value !== "" && input.dataset.in === "query") {
      query.set(input.name, value);
    } else if (value !== "" && input.dataset.in === "header") {
      headers[input.name] = value;
    }
  }
  return { url: query.size > 0 ? `${path}?${query}` : path, headers };
}

async function send(form, out, signal) {
  const { url, headers } = target(form);
  const body = form.querySelector("textarea");
  if (body) headers["Content-Type"] = "application/json";
  const response = await fetch(url, { method: form.dataset.method, headers, body: body?.value, signal });
  out.textContent = `${form.dataset.method} ${url}\n${response.status} ${response.statusText}\n\n`;
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let shown = 0; shown < maxResponseLength; ) { // show streamed responses incrementally
    const { done, value } = await reader.read();
    if (done) return;
    out.append(value);
    shown += value.length;
  }
  await reader.cancel();
  out.append("\n…");
}

for (const form of document.querySelectorAll(".call form")) {
  let controller;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    controller?.abort();
    controller = new AbortController();
    const out = form.parentElement.querySelector(".answer");
    out.hidden = false;
    out.textContent = "…";
    try {
      await send(form, out, controller.signal);
    } catch (error) {
      if (error.name !== "AbortError") out.textContent = String(error);
    }
  });
}
