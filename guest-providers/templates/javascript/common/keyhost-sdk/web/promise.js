/**
 * Replaces the engine's promises.
 *
 * QuickJS runs its own jobs only after a synchronous export has returned, which is too late. These
 * promises use the queue of event-loop.js, and the build rewrites `async` functions to use them.
 */

import "./queued-promise.js";

import "core-js/modules/es.array.from-async.js";
