package supervise

import (
	"errors"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
)

func (m *machine) announce(features ...string) *api.Steps {
	m.t.Helper()
	answer, err := m.Ask(m.t.Context(), &api.AdapterRequest{Process: m.process, Features: features})
	if err != nil {
		m.t.Fatal(err)
	}
	return answer
}

// Only a program that announces an optional step gets it: any other would delete what it should set aside.
func TestOptionalSteps(t *testing.T) {
	aside := stepOf("c", holder.RoleDropped)
	aside.Aside = "aside-9"
	for _, s := range []holder.Step{stepOf("c", holder.RoleStopped), aside} {
		onMachine(t, func(t *testing.T, m *machine) {
			m.announce()
			if _, err := m.Do(t.Context(), s); !errors.Is(err, errNoFeature) {
				t.Errorf("without features, %+v returned %v", s, err)
			}

			m.announce(api.FeatureStop, api.FeatureSetAside)
			done := m.do(t.Context(), s)
			sent := m.announce(api.FeatureStop, api.FeatureSetAside).Steps
			if len(sent) != 1 || sent[0].Role != string(s.Role) || sent[0].Aside != s.Aside {
				t.Fatalf("the program got %+v", sent)
			}
			m.states["c"] = api.CopyState{Chain: "c", ID: s.ID, Step: sent[0].Step, Role: api.NullString(s.Role)}
			m.ask()
			if r := <-done; r.err != nil || r.state.Role != s.Role {
				t.Errorf("the result is %+v", r)
			}
		})
	}
}

// A feature that has no effect is named in the answer.
func TestUselessFeatures(t *testing.T) {
	onMachine(t, func(t *testing.T, m *machine) {
		for feature, want := range map[string]string{"stopp": `"stopp" is unknown`, "set-aside": "without stop"} {
			got := strings.Join(m.announce(feature).Errors, "; ")
			if !strings.Contains(got, want) || m.Features().SetsAside() {
				t.Errorf("%s: the errors are %q, and the features %+v", feature, got, m.Features())
			}
		}
	})
}
