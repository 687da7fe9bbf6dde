// A repository's webhook settings: a delivery that starts no build causes no event, so the list is polled.
import { poll } from "./live.js";

poll(5000);
