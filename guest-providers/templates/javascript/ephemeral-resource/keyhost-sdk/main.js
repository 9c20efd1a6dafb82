
import { withNumericTimes } from "./times.js";

export const ephemeralResource = withNumericTimes(logged(app, "ephemeralResource"));
