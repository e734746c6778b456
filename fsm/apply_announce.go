package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// NewAnnounce returns the operation with which a node's process registers.
func NewAnnounce(n *placement.Node) *Announce {
	a := &Announce{
		Node: n.ID, Instance: n.Instance, Process: n.Process, Role: n.Role, Zone: n.Zone, Rack: n.Rack,
		CapacityBytes: n.CapacityBytes, LoadCapacity: n.LoadCapacity, Version: n.Version, FeatureLevel: n.FeatureLevel,
		NonVoter: n.NonVoter,
	}
	a.SetAddresses(n.Addresses)
	a.SetLabels(n.Labels)
	a.SetCapabilities(n.Capabilities)
	a.SetResources(n.Resources)
	return a
}

// SetAddresses sets the node's addresses.
func (a *Announce) SetAddresses(addr placement.Addresses) { a.Addresses = addressesRecord(addr) }

// SetLabels sets the node's labels.
func (a *Announce) SetLabels(labels placement.Labels) { a.Labels = labelsToRecords(labels) }

// SetCapabilities sets the node's capabilities.
func (a *Announce) SetCapabilities(list placement.Capabilities) {
	a.Numbers, a.Texts = capabilitiesToRecords(list)
}

// SetResources sets the capacities of the node's named resources.
func (a *Announce) SetResources(list placement.Resources) { a.Resources = resourcesToRecords(list) }

// AtLevel returns a copy of the announcement without the fields that the given feature level lacks. The
// node announces itself again when the level has risen.
func (a *Announce) AtLevel(level int) *Announce {
	known := *a
	if level < feature.GiveWay {
		known.FailedStop = false
	}
	if level < placement.QuotaLevel && a.NeedsQuotaLevel() {
		known.SetLabels(slices.DeleteFunc(labelsFromRecords(a.Labels), isPrefixedLabel))
		list := slices.DeleteFunc(capabilitiesFromRecords(a.Numbers, a.Texts), isPrefixedCapability)
		known.SetCapabilities(convert(list, numberOrText))
	}
	if level < placement.ConditionsLevel {
		known.NonVoter = false
	}
	if level < placement.GoalsLevel {
		known.Rack, known.Resources, known.LoadCapacity = "", nil, 0
	}
	if level < feature.Owners {
		known.Ended = 0
	}
	return &known
}

// RecordedIn reports whether the node's record has the announced fields that [Announce.AtLevel] may leave
// out. The record lacks them if the node registered at a lower feature level.
func (a *Announce) RecordedIn(n *placement.Node) bool {
	return n.NonVoter == a.NonVoter && n.Rack == a.Rack && n.LoadCapacity == a.LoadCapacity &&
		slices.Equal(n.Resources, resourcesFromRecords(a.Resources)) &&
		a.NeedsQuotaLevel() == needQuotaLevel(n.Labels, n.Capabilities)
}

// NeedsQuotaLevel reports whether the announcement needs [placement.QuotaLevel]: it has a prefixed key such
// as example.com/disk, or a numeric capability that keeps its original text, such as 10G.
func (a *Announce) NeedsQuotaLevel() bool {
	return needQuotaLevel(labelsFromRecords(a.Labels), capabilitiesFromRecords(a.Numbers, a.Texts))
}

func needQuotaLevel(labels placement.Labels, capabilities placement.Capabilities) bool {
	return hasPrefixedKeys(labels, capabilities) || slices.ContainsFunc(capabilities, isNumberWithText)
}

func isNumberWithText(c placement.Capability) bool { return c.IsNumber && c.Text != "" }

// numberOrText reduces a capability that has both a number and a text to what builds below
// [placement.QuotaLevel] would parse: "1.10" becomes a number, and "10G" a text.
func numberOrText(c placement.Capability) placement.Capability {
	switch {
	case !isNumberWithText(c):
	case placement.CheckExpression("n>"+c.Text) == nil:
		c.Text = ""
	default:
		c.Number, c.IsNumber = 0, false
	}
	return c
}

// HasPrefixedKeys reports whether a label or capability has a key such as example.com/disk, which needs
// [placement.QuotaLevel].
func (a *Announce) HasPrefixedKeys() bool {
	return hasPrefixedKeys(labelsFromRecords(a.Labels), capabilitiesFromRecords(a.Numbers, a.Texts))
}

func hasPrefixedKeys(labels placement.Labels, capabilities placement.Capabilities) bool {
	return slices.ContainsFunc(labels, isPrefixedLabel) || slices.ContainsFunc(capabilities, isPrefixedCapability)
}

func isPrefixedLabel(l placement.Label) bool           { return strings.Contains(l.Key, "/") }
func isPrefixedCapability(c placement.Capability) bool { return strings.Contains(c.Key, "/") }

// copyTo sets the fields of n that its process announces.
func (a *Announce) copyTo(n *placement.Node) {
	n.Instance, n.Role, n.Zone, n.Labels = a.Instance, a.Role, a.Zone, labelsFromRecords(a.Labels)
	n.Addresses, n.CapacityBytes = placement.Addresses(a.Addresses), a.CapacityBytes
	n.Version, n.FeatureLevel, n.Capabilities = a.Version, a.FeatureLevel, capabilitiesFromRecords(a.Numbers, a.Texts)
	n.Rack, n.Resources, n.LoadCapacity = a.Rack, resourcesFromRecords(a.Resources), a.LoadCapacity
	n.NonVoter = a.NonVoter
}

// check returns an error that names the invalid field.
func (a *Announce) check() error {
	if a.CapacityBytes < 0 || a.CapacityBytes > 1<<62 {
		return fmt.Errorf("capacity: %d is not within 0..%d", a.CapacityBytes, int64(1<<62))
	}
	if err := labelsFromRecords(a.Labels).Check(); err != nil {
		return fmt.Errorf("labels: %w", err)
	}
	if err := capabilitiesFromRecords(a.Numbers, a.Texts).Check(); err != nil {
		return fmt.Errorf("capabilities: %w", err)
	}
	if err := resourcesFromRecords(a.Resources).Check(); err != nil {
		return fmt.Errorf("resources: %w", err)
	}
	if a.LoadCapacity < 0 || a.LoadCapacity > placement.AmountMax {
		return fmt.Errorf("load capacity: %v is not within 0..%v", a.LoadCapacity, placement.AmountMax)
	}
	for _, f := range []struct{ name, text string }{
		{"instance", a.Instance},
		{"process", a.Process},
		{"zone", a.Zone},
		{"rack", a.Rack},
		{"version", a.Version},
		{"address", a.Addresses.Node},
		{"HTTP address", a.Addresses.HTTP},
		{"service address", a.Addresses.Service},
	} {
		if err := placement.CheckText(f.name, f.text); err != nil {
			return err
		}
	}
	return nil
}
