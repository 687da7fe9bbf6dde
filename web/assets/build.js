// The build page: refreshes until the build ends.
import { follow, poll } from "./live.js";

const build = document.getElementById("build");
if (build.dataset.events) follow(build.dataset.events, { ended: poll(10_000) });
