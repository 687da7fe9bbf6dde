// The approvals page. It polls, because its content depends on the viewer, and other nodes do not know the session.
import { poll } from "./live.js";

poll(5_000);
