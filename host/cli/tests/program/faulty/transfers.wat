;; An ephemeral resource whose `close` passes one long value to the host. The test fills in the
;; function to call and the value's size. `close` fails if that function returns 1.
(module
  (import "keyhost:plugin/log@0.2.0" "write" (func $write (param i32 i32 i32)))
  (import "keyhost:plugin/secrets@0.2.0" "conceal-text" (func $conceal_text (param i32 i32) (result i32)))
  (import "wasi:keyvalue/store@0.2.0-draft" "open" (func $open (param i32 i32 i32)))
  (import "wasi:keyvalue/store@0.2.0-draft" "[method]bucket.set"
    (func $set (param i32 i32 i32 i32 i32 i32)))
  (import "wasi:http/types@0.2.0" "[constructor]fields" (func $new_fields (result i32)))
  (import "wasi:http/types@0.2.0" "[constructor]outgoing-request"
    (func $new_request (param i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.set-method"
    (func $set_method (param i32 i32 i32 i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.set-authority"
    (func $set_authority (param i32 i32 i32 i32) (result i32)))

  (memory (export "memory") 100)

  (func $log (param $value i32) (param $size i32) (result i32)
    (call $write (i32.const 0) (local.get $value) (local.get $size))
    (i32.const 0))

  (func $conceal (param $value i32) (param $size i32) (result i32)
    (drop (call $conceal_text (local.get $value) (local.get $size)))
    (i32.const 0))

  ;; The key is the value's first byte.
  (func $store (param $value i32) (param $size i32) (result i32)
    (call $open (i32.const 0) (i32.const 0) (i32.const 0))
    (call $set (i32.load (i32.const 4))
      (local.get $value) (i32.const 1) (local.get $value) (local.get $size) (i32.const 0))
    (i32.load8_u (i32.const 0)))

  ;; Case 9 of a method is `other`.
  (func $method (param $value i32) (param $size i32) (result i32)
    (call $set_method (call $new_request (call $new_fields))
      (i32.const 9) (local.get $value) (local.get $size)))

  (func $authority (param $value i32) (param $size i32) (result i32)
    (call $set_authority (call $new_request (call $new_fields))
      (i32.const 1) (local.get $value) (local.get $size)))

  (func (export "keyhost:plugin/ephemeral-resource@0.2.0#close") (param i32 i32) (result i32)
    (memory.fill (i32.const 1024) (i32.const 97) (i32.const @SIZE@))
    (i32.store8 (i32.const 64) (call $@FUNCTION@ (i32.const 1024) (i32.const @SIZE@)))
    (i32.const 64))

  (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) (i32.const 128))
  (func (export "keyhost:plugin/configuration@0.2.0#describe") (result i32) unreachable)
  (func (export "keyhost:plugin/configuration@0.2.0#check") (param i32 i32) (result i32) unreachable)
  (func (export "keyhost:plugin/ephemeral-resource@0.2.0#outputs") (result i32) unreachable)
  (func (export "keyhost:plugin/ephemeral-resource@0.2.0#open")
    (param i32 i32 i32 i32 i64) (result i32) unreachable)
  (func (export "keyhost:plugin/ephemeral-resource@0.2.0#renew")
    (param i32 i32 i64) (result i32) unreachable))
