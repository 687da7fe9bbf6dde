// The builds and repositories pages: live updates and keyboard shortcuts.
import { follow, poll } from "./live.js";

follow(document.querySelector("[data-events]").dataset.events);
if (document.getElementById("deliveries")) { // the user is waiting for a forge's first webhook
  if (!location.search) history.replaceState(null, "", "?new" + location.hash); // keep the list after the first build
  poll(3000);
}

// Hide the filter until there is a build.
const filter = document.querySelector("form.filter[hidden]");
if (filter) document.addEventListener("narwhal:fresh", () => { filter.hidden = !document.querySelector("ol.builds"); });

function move(step) {
  const links = [...document.querySelectorAll("main a.to")];
  if (links.length === 0) return;
  const current = links.indexOf(document.activeElement);
  const next = current < 0 ? (step > 0 ? 0 : links.length - 1) : Math.min(Math.max(current + step, 0), links.length - 1);
  links[next].focus();
}

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, select, textarea, dialog[open]")) return;
  const search = document.getElementById("q");
  if (event.key === "j") move(1);
  else if (event.key === "k") move(-1);
  else if (event.key === "/" && search) search.focus();
  else if (event.key === "?" && document.getElementById("keys")) document.getElementById("keys").showModal();
  else return;
  event.preventDefault();
});
