// Settings pages: a form is sent only once. A second request would fail, and its response would
// replace the one that shows a new token.

// A link to a section of a page that has tabs, such as #secrets, opens the section's tab.
const section = location.hash.slice(1);
if (section && !document.getElementById(section)) {
  const id = { clone: "cloning", overrides: "job-defaults" }[section] ?? section;
  const tab = document.querySelector(`.settings nav a[href$="?tab=${CSS.escape(id)}"]`);
  if (tab) addEventListener("load", () => location.replace(tab.href));
}

// A reload requests the page instead of posting the form again, and shows no old notice.
const path = document.querySelector("[data-path]")?.dataset.path ?? location.pathname;
history.replaceState(null, "", path + location.hash);

const resendAfter = 10_000; // ms; the user may have stopped the first request
const sentAt = new WeakMap();
document.addEventListener("submit", (event) => {
  if (Date.now() - (sentAt.get(event.target) ?? 0) < resendAfter) event.preventDefault();
  else sentAt.set(event.target, Date.now());
});

// The Back button can restore a page from memory. It must not show a secret again.
addEventListener("pagehide", () => {
  document.getElementById("new-secret")?.closest(".note, .copy").remove();
  document.getElementById("notice")?.remove();
  for (const form of document.forms) sentAt.delete(form);
});
