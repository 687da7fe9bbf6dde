// The cluster and events pages. They poll, because node liveness changes without a Raft log entry.
import { poll, refresh } from "./live.js";

poll(2000);
document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
