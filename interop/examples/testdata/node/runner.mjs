// A test runner whose worker outlives it, for a while.
import { fork } from "node:child_process";

fork("waiting.mjs", { detached: true });
