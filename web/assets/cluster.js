// The pages of the cluster and of its events: nodes come and go without an event in the log,
// so they look.
import { look, refresh } from "./live.js";

look(2000);
document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
