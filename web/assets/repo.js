// The page of a repository: anew with each of its own builds, and for what its forge has sent.
import { follow, look } from "./live.js";

const page = document.querySelector("[data-events]").dataset;
follow(page.events, { wanted: (build) => build.repo === page.repo });
look(10_000);
