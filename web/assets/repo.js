// The repository page: refreshes on its own build events, and polls for warnings, which have no event.
import { follow, poll } from "./live.js";

const page = document.querySelector("[data-events]").dataset;
follow(page.events, { wanted: (build) => build.repo === page.repo });
poll(10_000);
