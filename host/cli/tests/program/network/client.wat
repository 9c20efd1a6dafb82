;; A key provider that sends a request in each of its functions. The test fills in the server's
;; address, the token and a number of requests. Strings end at their first zero byte.
(module
  (import "keyhost:plugin/log@0.2.0" "write" (func $log (param i32 i32 i32)))
  (import "wasi:http/types@0.2.0" "[constructor]fields" (func $new_fields (result i32)))
  (import "wasi:http/types@0.2.0" "[method]fields.append"
    (func $append (param i32 i32 i32 i32 i32 i32)))
  (import "wasi:http/types@0.2.0" "[constructor]outgoing-request"
    (func $new_request (param i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.set-scheme"
    (func $set_scheme (param i32 i32 i32 i32 i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.set-authority"
    (func $set_authority (param i32 i32 i32 i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.set-path-with-query"
    (func $set_path (param i32 i32 i32 i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.body" (func $open_body (param i32 i32)))
  (import "wasi:http/types@0.2.0" "[method]future-incoming-response.subscribe"
    (func $subscribe (param i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]future-incoming-response.get"
    (func $get_response (param i32 i32)))
  (import "wasi:http/outgoing-handler@0.2.0" "handle" (func $handle (param i32 i32 i32 i32)))
  (import "wasi:io/poll@0.2.0" "[method]pollable.block" (func $block (param i32)))

  (memory (export "memory") 1)

  ;; The host's results go to 0, and the guest's own to 64.
  (data (i32.const 128) "client")
  (data (i32.const 144) "answered")
  (data (i32.const 160) "unanswered")
  (data (i32.const 240) "/")
  (data (i32.const 176) "authorization")
  (data (i32.const 192) "Bearer @TOKEN@")
  (data (i32.const 256) "@AUTHORITY@")
  (data (i32.const 320) "the token is @TOKEN@")

  ;; No function reads its arguments, so they can overwrite each other.
  (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32)
    (i32.const 4096))

  ;; Returns the address and the length of a string.
  (func $string (param $start i32) (result i32 i32)
    (local $end i32)
    (local.set $end (local.get $start))
    (loop $next
      (if (i32.load8_u (local.get $end))
        (then
          (local.set $end (i32.add (local.get $end) (i32.const 1)))
          (br $next))))
    (local.get $start)
    (i32.sub (local.get $end) (local.get $start)))

  (func $store_string (param $to i32) (param $start i32) (param $length i32)
    (i32.store (local.get $to) (local.get $start))
    (i32.store offset=4 (local.get $to) (local.get $length)))

  (func $build (result i32)
    (local $headers i32)
    (local $request i32)
    (local.set $headers (call $new_fields))
    (call $append (local.get $headers)
      (call $string (i32.const 176)) (call $string (i32.const 192)) (i32.const 0))

    (local.set $request (call $new_request (local.get $headers)))
    (drop (call $set_scheme (local.get $request) (i32.const 1) (i32.const 0) (i32.const 0) (i32.const 0)))
    (drop (call $set_authority (local.get $request) (i32.const 1) (call $string (i32.const 256))))
    (drop (call $set_path (local.get $request) (i32.const 1) (call $string (i32.const 240))))
    (local.get $request))

  ;; Starts a request, and returns whether the host accepted it.
  (func $start (param $request i32) (result i32)
    (call $handle (local.get $request) (i32.const 0) (i32.const 0) (i32.const 0))
    (i32.eqz (i32.load8_u (i32.const 0))))

  ;; Sends a GET request over plain HTTP, and returns whether it got a response.
  (func $send (result i32)
    (local $pending i32)
    (if (i32.eqz (call $start (call $build))) (then (return (i32.const 0))))
    (local.set $pending (i32.load (i32.const 8)))
    (call $block (call $subscribe (local.get $pending)))
    (call $get_response (local.get $pending) (i32.const 0))
    (i32.eqz (i32.load8_u (i32.const 16))))

  ;; The version says whether the request was answered. It traps if the host starts work in the
  ;; background, whose progress would be a source of randomness.
  (func (export "keyhost:plugin/configuration@0.2.0#describe") (result i32)
    (local $request i32)
    (if (call $start (call $build)) (then unreachable))

    (local.set $request (call $build))
    (drop (call $set_scheme (local.get $request) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0)))
    (if (call $start (local.get $request)) (then unreachable))

    (call $open_body (call $build) (i32.const 0))
    (if (i32.eqz (i32.load8_u (i32.const 0))) (then unreachable))

    (call $store_string (i32.const 64) (call $string (i32.const 128)))
    (call $store_string (i32.const 72)
      (call $string (select (i32.const 144) (i32.const 160) (call $send))))
    (i32.const 64))

  ;; Sends several requests, and fails unless the last is answered.
  (func (export "keyhost:plugin/configuration@0.2.0#check") (param i32 i32) (result i32)
    (local $sent i32)
    (loop $next
      (i32.store8 (i32.const 64) (i32.eqz (call $send)))
      (local.set $sent (i32.add (local.get $sent) (i32.const 1)))
      (br_if $next (i32.lt_u (local.get $sent) (i32.const @REQUESTS@))))
    (call $store_string (i32.const 68) (call $string (i32.const 160)))
    (i32.const 64))

  ;; Logs its token before and after the request. It then traps if it got metadata, and otherwise
  ;; fails with the token.
  (func (export "keyhost:plugin/key-provider@0.2.0#provide")
    (param i32 i32 i32 i32) (param $has_metadata i32) (param i32 i32) (result i32)
    (call $log (i32.const 0) (call $string (i32.const 320)))
    (drop (call $send))
    (call $log (i32.const 0) (call $string (i32.const 320)))

    (if (local.get $has_metadata) (then unreachable))
    (i32.store8 (i32.const 64) (i32.const 1))
    (i32.store8 (i32.const 68) (i32.const 1))
    (call $store_string (i32.const 72) (call $string (i32.const 320)))
    (i32.const 64)))
