package keyhost

// UnwrapRequest holds the variable parts of an unwrap request. The host adds the fixed fields,
// and refuses a name that is not in [Service.WithUnwrapFields].
type UnwrapRequest struct {
	parts unwrapParts
}

type unwrapParts struct {
	Fields  map[string]any `json:"fields"`
	Version *string        `json:"version,omitempty"`
}

// NewUnwrapRequest returns a request with the field that holds the wrapped key.
func NewUnwrapRequest(name, value string) *UnwrapRequest {
	return &UnwrapRequest{unwrapParts{Fields: map[string]any{name: value}}}
}

// WithField adds another result of the wrap request, such as an IV or a tag.
func (r *UnwrapRequest) WithField(name, value string) *UnwrapRequest {
	r.parts.Fields[name] = value
	return r
}

// WithIntegerField adds a field that the service takes as a JSON integer, such as a key version.
func (r *UnwrapRequest) WithIntegerField(name string, value uint32) *UnwrapRequest {
	r.parts.Fields[name] = value
	return r
}

// WithVersion replaces {version} in the unwrap URL. The version must match [A-Za-z0-9]{1,64}.
func (r *UnwrapRequest) WithVersion(version string) *UnwrapRequest {
	r.parts.Version = &version
	return r
}
