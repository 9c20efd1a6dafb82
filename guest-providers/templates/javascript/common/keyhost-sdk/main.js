/** The component's entry point: src/app.js, with its output and exceptions sent to keyhost's log. */

// First, because it defines `console`.
import { logged } from "./log.js";
import * as app from "../src/app.js";

export const configuration = logged(app, "configuration");
