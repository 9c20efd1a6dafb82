package nethttp

import (
	"context"
	"errors"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"

	host "keyhost/http"
)

func TestARequestKeepsWhatTheServerNeeds(t *testing.T) {
	request, _ := http.NewRequest("PUT", "https://user:secret@a.invalid/a%2Fb?c=d#e", strings.NewReader("body"))
	request.Header = http.Header{"Accept": {"a", "b"}, "accept": {"c"}, "Cookie": {"a=1", "b=2"}, "Connection": {"close"}}
	want := host.Request{
		Method: "PUT",
		URL:    "https://a.invalid/a%2Fb?c=d",
		Header: map[string]string{"accept": "a,b,c", "cookie": "a=1; b=2"},
		Body:   []byte("body"),
	}

	if got, err := lower(request); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestHostCannotNameAnotherServer(t *testing.T) {
	request, _ := http.NewRequest("GET", "https://a.invalid:443", nil)
	for name, valid := range map[string]bool{"": true, "A.invalid": true, "a.invalid:80": false, "b.invalid": false} {
		request.Host = name
		if _, err := lower(request); (err == nil) != valid {
			t.Errorf("Host %q: got %v", name, err)
		}
	}
}

func TestACanceledRequestIsClosedAndNotSent(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	body, writer := io.Pipe()
	writer.Close()
	request, _ := http.NewRequestWithContext(ctx, "POST", "https://a.invalid", body)

	if _, err := (Transport{}).RoundTrip(request); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if _, err := body.Read(nil); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the body is open: %v", err)
	}
}

func TestAHeadResponseHasTheDeclaredLength(t *testing.T) {
	response := host.Response{Status: 200, Header: map[string][]string{"content-length": {"7"}}}
	if got := lift(response, &http.Request{Method: "HEAD"}); got.ContentLength != 7 || got.Status != "200 OK" {
		t.Errorf("got %v", got)
	}
}
