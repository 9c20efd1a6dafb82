// Package types defines the generic WIT types that the generated bindings use.
package types

// The discriminants of Option and Result.
const (
	OptionNone, OptionSome = 0, 1
	ResultOk, ResultErr    = 0, 1
)

// Unit is the payload of a case that has none.
type Unit struct{}

// Tuple2 is WIT's tuple<A, B>.
type Tuple2[A, B any] struct {
	F0 A
	F1 B
}

// Option is WIT's option<T>. The zero value is none.
type Option[T any] struct{ some *T }

// None returns an empty Option.
func None[T any]() Option[T] { return Option[T]{} }

// Some returns an Option that holds value.
func Some[T any](value T) Option[T] { return Option[T]{&value} }

// NonZero returns none for the zero value, and some for any other.
func NonZero[T comparable](value T) Option[T] {
	var zero T
	if value == zero {
		return None[T]()
	}
	return Some(value)
}

// Tag returns OptionNone or OptionSome.
func (o Option[T]) Tag() uint8 {
	if o.some == nil {
		return OptionNone
	}
	return OptionSome
}

// Some returns the value, and panics if there is none.
func (o Option[T]) Some() T { return *o.some }

// Result is WIT's result<T, E>.
type Result[T, E any] struct {
	ok  *T
	err *E
}

// Ok returns a successful Result.
func Ok[T, E any](value T) Result[T, E] { return Result[T, E]{ok: &value} }

// Err returns a failed Result.
func Err[T, E any](err E) Result[T, E] { return Result[T, E]{err: &err} }

// Tag returns ResultOk or ResultErr.
func (r Result[T, E]) Tag() uint8 {
	if r.err == nil {
		return ResultOk
	}
	return ResultErr
}

// Ok returns the value, and panics if the result is an error.
func (r Result[T, E]) Ok() T { return *r.ok }

// Err returns the error, and panics if there is none.
func (r Result[T, E]) Err() E { return *r.err }
