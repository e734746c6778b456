package server

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/holdfast-cluster/holdfast/api/server/internal/openapi"
	"github.com/holdfast-cluster/holdfast/internal/testing/conform"
)

// contract checks what the servers of all tests accept and answer.
var contract *conform.Checker

// checked makes contract see every request of a server.
func checked(t testing.TB, s *Server) *Server {
	if _, measures := t.(*testing.B); !measures {
		s.handler = contract.Handler(t.Name(), s.handler)
	}
	return s
}

// Nothing that the server does may outlive its requests. Every answer must agree with the OpenAPI
// document, and every successful answer of the document must occur.
func TestMain(m *testing.M) {
	text, err := bareServer().description().JSON(openapi.V31)
	if err == nil {
		contract, err = conform.New(text)
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		if err := contract.Err(); err != nil {
			fmt.Println(err)
			code = 1
		}
		if unseen := contract.Unseen(); code == 0 && ranAll() && unseen != nil {
			fmt.Println("no test has seen these answers of the OpenAPI document:", strings.Join(unseen, ", "))
			code = 1
		}
		if testing.Verbose() {
			fmt.Println(contract.Answers(), "answers were checked against the OpenAPI document")
		}
		os.Exit(code)
	}))
}

// ranAll reports whether no flag has selected tests.
func ranAll() bool {
	all := !testing.Short()
	for _, name := range []string{"test.run", "test.skip", "test.list", "test.fuzz"} {
		all = all && flag.Lookup(name).Value.String() == ""
	}
	return all
}
