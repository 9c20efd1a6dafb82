// Package nethttp lets net/http, and the libraries that use it, send requests through the host:
//
//	client := &http.Client{Transport: nethttp.Transport{}}
//
// It is separate from keyhost/http because net/http makes a component several times larger.
//
// [http.Client] quotes URLs in its errors, so keep secrets out of them.
package nethttp

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	host "keyhost/http"
)

// The host manages the connection, so it sets or refuses these headers.
var connectionHeaders = []string{
	"connection", "content-length", "host", "keep-alive", "proxy-connection", "te", "transfer-encoding",
}

// Transport is an [http.RoundTripper] with the limits of keyhost/http. The network grant must allow
// each request, including each redirect that a client follows.
//
// A request blocks all goroutines. Once it has started, only the component's deadline ends it: a
// context or [http.Client.Timeout] does not.
type Transport struct{}

// RoundTrip sends one request, and reads the whole response.
func (Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Body != nil {
		defer request.Body.Close()
	}
	if err := request.Context().Err(); err != nil {
		return nil, err
	}

	lowered, err := lower(request)
	if err != nil {
		return nil, err
	}
	response, err := lowered.Send()
	if err != nil {
		return nil, err
	}
	return lift(response, request), nil
}

func lower(request *http.Request) (host.Request, error) {
	url := request.URL
	if request.Host != "" && hostName(url.Scheme, request.Host) != hostName(url.Scheme, url.Host) {
		return host.Request{}, errors.New("the request's Host must be the host of its URL")
	}

	// A signature can cover the spelling of Host. User information and fragments are never sent.
	lowered := host.Request{
		Method: cmp.Or(request.Method, http.MethodGet),
		URL:    url.Scheme + "://" + cmp.Or(request.Host, url.Host) + url.RequestURI(),
		Header: lowerHeader(request.Header),
	}

	var err error
	if request.Body != nil {
		lowered.Body, err = io.ReadAll(request.Body)
	}
	return lowered, err
}

// hostName returns a host in lower case, without the scheme's default port.
func hostName(scheme, authority string) string {
	defaultPort := ":443"
	if scheme == "http" {
		defaultPort = ":80"
	}
	return strings.TrimSuffix(strings.ToLower(authority), defaultPort)
}

// lowerHeader joins the values of each field (RFC 9110, section 5.3).
func lowerHeader(header http.Header) map[string]string {
	lowered := map[string]string{}
	for _, spelling := range slices.Sorted(maps.Keys(header)) {
		name := strings.ToLower(spelling)
		if slices.Contains(connectionHeaders, name) {
			continue
		}

		separator := ","
		if name == "cookie" {
			separator = "; "
		}
		for _, value := range header[spelling] {
			if earlier, found := lowered[name]; found {
				value = earlier + separator + value
			}
			lowered[name] = value
		}
	}
	return lowered
}

func lift(response host.Response, request *http.Request) *http.Response {
	header := http.Header{}
	for name, values := range response.Header {
		header[http.CanonicalHeaderKey(name)] = values
	}

	length := int64(len(response.Body))
	if request.Method == http.MethodHead {
		var err error
		if length, err = strconv.ParseInt(header.Get("Content-Length"), 10, 64); err != nil {
			length = -1
		}
	}

	return &http.Response{
		Status:        fmt.Sprintf("%d %s", response.Status, http.StatusText(response.Status)),
		StatusCode:    response.Status,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        header,
		Body:          io.NopCloser(bytes.NewReader(response.Body)),
		ContentLength: length,
		Request:       request,
	}
}
