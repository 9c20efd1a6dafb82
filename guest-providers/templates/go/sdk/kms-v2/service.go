package keyhost

// Service describes the wrap and unwrap requests, as the operator approves them with
// `keyhost pin`. Create it with [NewService]. Each With method modifies and returns its receiver.
type Service struct {
	description description
}

// description is the JSON object in wit/kms-provider-v2.wit.
type description struct {
	WrapURL           string                `json:"wrap_url"`
	UnwrapURL         string                `json:"unwrap_url"`
	Authentication    Authentication        `json:"authentication"`
	WrapFields        map[string]FieldValue `json:"wrap_fields,omitempty"`
	FixedUnwrapFields map[string]FieldValue `json:"fixed_unwrap_fields,omitempty"`
	UnwrapFields      []string              `json:"unwrap_fields,omitempty"`
	KeyField          string                `json:"key_field,omitempty"`
	ResponseKeyField  string                `json:"response_key_field,omitempty"`
	Encoding          Encoding              `json:"encoding,omitempty"`
	WrapObject        string                `json:"wrap_object,omitempty"`
	UnwrapObject      string                `json:"unwrap_object,omitempty"`
	ResponseObject    string                `json:"response_object,omitempty"`
	KeyIDField        *string               `json:"key_id_field,omitempty"`
	KeyID             *string               `json:"key_id,omitempty"`
	Headers           map[string]string     `json:"headers,omitempty"`
	WrapMediaType     string                `json:"wrap_media_type,omitempty"`
	UnwrapMediaType   string                `json:"unwrap_media_type,omitempty"`
	Symmetric         bool                  `json:"symmetric,omitempty"`
}

// FieldValue is the value of a fixed field: a [String] or an [Integer].
type FieldValue interface{ isFieldValue() }

// String is a field value that is sent as a JSON string.
type String string

// Integer is a field value that is sent as a JSON number.
type Integer uint32

func (String) isFieldValue()  {}
func (Integer) isFieldValue() {}

// Encoding is how a service encodes the data key.
type Encoding string

// The supported encodings.
const (
	Base64    Encoding = "base64"    // The standard alphabet, with padding. This is the default.
	Base64URL Encoding = "base64url" // The URL-safe alphabet, without padding.
)

// NewService describes the most common API: the key is sent as base64 in "plaintext", and
// unwrapped from "ciphertext". The URLs may differ only in the verb and {version}.
func NewService(wrapURL, unwrapURL string) *Service {
	return &Service{description{
		WrapURL:           wrapURL,
		UnwrapURL:         unwrapURL,
		WrapFields:        map[string]FieldValue{},
		FixedUnwrapFields: map[string]FieldValue{},
		Headers:           map[string]string{},
	}}
}

// WithField sends a field with both requests, so that stored metadata cannot change it. Use this
// for the key's ID, the algorithm and associated data.
func (s *Service) WithField(name string, value FieldValue) *Service {
	return s.WithFieldPair(name, name, value)
}

// WithFieldPair is like [Service.WithField], for a value that has a different name in each
// request, such as "encryptKeyName" and "decryptKeyName".
func (s *Service) WithFieldPair(wrap, unwrap string, value FieldValue) *Service {
	return s.WithWrapOnlyField(wrap, value).WithUnwrapOnlyField(unwrap, value)
}

// WithWrapOnlyField sends a field with only the wrap request. If it names the key, the host also
// requires [Service.WithKeyIDCheck]. The value is the same for every data key, so it must not be
// an IV or a nonce.
func (s *Service) WithWrapOnlyField(name string, value FieldValue) *Service {
	s.description.WrapFields[name] = value
	return s
}

// WithUnwrapOnlyField sends a fixed field with only the unwrap request.
func (s *Service) WithUnwrapOnlyField(name string, value FieldValue) *Service {
	s.description.FixedUnwrapFields[name] = value
	return s
}

// WithUnwrapFields names the fields that an [UnwrapRequest] may have, instead of "ciphertext".
// Stored metadata controls their values, so the host refuses a wrap field and any name for a key
// or an algorithm.
func (s *Service) WithUnwrapFields(names ...string) *Service {
	s.description.UnwrapFields = names
	return s
}

// WithKeyIDCheck makes the host refuse an unwrap response unless its field equals keyID.
func (s *Service) WithKeyIDCheck(field, keyID string) *Service {
	s.description.KeyIDField, s.description.KeyID = &field, &keyID
	return s
}

// WithKeyField names the field that holds the data key, instead of "plaintext". The operator must
// confirm a name that keyhost does not know.
func (s *Service) WithKeyField(name string) *Service {
	s.description.KeyField = name
	return s
}

// WithResponseKeyField names the field that holds the data key in the unwrap response, if it
// differs from that of the wrap request. It must not be a field of the unwrap request.
func (s *Service) WithResponseKeyField(name string) *Service {
	s.description.ResponseKeyField = name
	return s
}

// WithEncoding sets the encoding of the data key.
func (s *Service) WithEncoding(encoding Encoding) *Service {
	s.description.Encoding = encoding
	return s
}

// WithRequestObjects encloses the fields of each request in an object.
func (s *Service) WithRequestObjects(wrap, unwrap string) *Service {
	s.description.WrapObject, s.description.UnwrapObject = wrap, unwrap
	return s
}

// WithResponseObject names the object that encloses the fields of the unwrap response.
func (s *Service) WithResponseObject(name string) *Service {
	s.description.ResponseObject = name
	return s
}

// WithHeader sends a public header with both requests.
func (s *Service) WithHeader(name, value string) *Service {
	s.description.Headers[name] = value
	return s
}

// WithMediaTypes sets the Content-Type of each request, instead of application/json.
func (s *Service) WithMediaTypes(wrap, unwrap string) *Service {
	s.description.WrapMediaType, s.description.UnwrapMediaType = wrap, unwrap
	return s
}

// WithAuthentication selects one of the schemes that were passed to [RegisterKMSProvider].
func (s *Service) WithAuthentication(scheme Authentication) *Service {
	s.description.Authentication = scheme
	return s
}

// Symmetric claims that these requests work only with symmetric keys, which lets the key protect
// the token store. Anyone who has the public half of an asymmetric key can wrap.
func (s *Service) Symmetric() *Service {
	s.description.Symmetric = true
	return s
}
