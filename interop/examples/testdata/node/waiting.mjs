// Runs a cluster until it is killed.
import { start } from "understudy";

console.log((await start()).bootstrapServers);
setInterval(() => {}, 60_000);
