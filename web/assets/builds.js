// The pages of builds and of repositories: new ones as they come, and keys.
import { follow, look } from "./live.js";

follow(document.querySelector("[data-events]").dataset.events);
if (document.getElementById("deliveries")) { // somebody waits for the first of a forge
  if (!location.search) history.replaceState(null, "", "?new" + location.hash); // or its build would take them away
  look(3000);
}

// There is nothing to filter before the first build.
const filter = document.querySelector("form.filter[hidden]");
if (filter) document.addEventListener("narwhal:fresh", () => { filter.hidden = !document.querySelector("ol.builds"); });

function move(step) {
  const links = [...document.querySelectorAll("main a.to")];
  if (links.length === 0) return;
  const at = links.indexOf(document.activeElement);
  const next = at < 0 ? (step > 0 ? 0 : links.length - 1) : Math.min(Math.max(at + step, 0), links.length - 1);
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
