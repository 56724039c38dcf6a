// Runs a cluster until it is killed.
import { start } from "understudy";

const kafka = await start();
console.log(kafka.bootstrapServers);
setInterval(() => kafka.faults().catch(() => process.exit()), 100);
