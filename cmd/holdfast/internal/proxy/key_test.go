package proxy

import (
	"bufio"
	"net/http"
	"strings"
	"testing"
)

// Each place of a key must give the key that the manual says, or an error that names what is wrong.
func TestKey(t *testing.T) {
	const emptyOrSlash = "the path has an empty segment or an encoded slash before its key, which is ambiguous"
	for _, c := range []struct{ place, path, headers, want string }{
		{"path:1", "/a/b", "", "a"},
		{"path:2", "/rooms/a%2Fb%20c+d?x=1", "", "a/b c+d"},
		{"path:2", "/rooms/a%2F\u00e9", "", "a/\u00e9"},
		{"path:1", "/100%25", "", "100%"},
		{"path:3", "/a/b", "", "the request has no key: segment 3 of the path is missing or empty"},
		{"path:1", "//a", "", "the request has no key: segment 1 of the path is missing or empty"},
		{"path:1", "/a/%2e%2e/b", "", `the path has a segment "." or "..", so its key is ambiguous`},
		{"path:1", "/a/x%2F..%2F..%2Fb", "", `the path has a segment "." or "..", so its key is ambiguous`},
		{"path:1", "/a/..;v=1/b", "", `the path has a segment "." or "..", so its key is ambiguous`},
		{"path:2", "/x%2Fb/a", "", emptyOrSlash},
		{"path:2", "//a/b", "", emptyOrSlash},
		{"path:1", `/a\b`, "", `the path has "#" or "\", so its key is ambiguous: percent-encode them`},
		{"path:1", "/a//b/./c", "", "a"},
		{"header:x-tenant", "/", "X-Tenant: Acme\r\n", "Acme"},
		{"header:x-tenant", "/", "X-Tenant: a\r\nX-Tenant: b\r\n", "the request has the header X-Tenant 2 times: send it once"},
		{"host", "/", "Host: Acme.Example.:8080\r\n", "acme.example"},
		{"host", "/", "Host: [::1]:8080\r\n", "::1"},
		{"host", "/", "Host: ...\r\n", `the host name "..." has an empty part`},
		{"host", "/", "", "the request has no key: the host name is missing or empty"},
		{"path:0", "/", "", `"0" is not a number from 1 on: with path:2, the key of /rooms/blue is blue`},
		{"header:", "/", "", `"" is not the name of a header, as in header:X-Tenant`},
		{"header:Host", "/", "", `write "host" for the header Host`},
		{"cookie:id", "/", "", `"cookie:id" is not header:NAME, path:N or host`},
	} {
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader("GET " + c.path + " HTTP/1.0\r\n" + c.headers + "\r\n")))
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		key, err := ParseKey(c.place)
		if err == nil {
			got, err = key.of(r)
		}
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s of %s %q: got %q, want %q", c.place, c.path, c.headers, got, c.want)
		}
	}
}
