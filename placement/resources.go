package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/ident"
)

// GoalsLevel is the feature level that adds racks, isolation, named resources and load capacities. From
// this level on, a copy that has grown also counts with its reported size.
const GoalsLevel = feature.Goals

// Names of the built-in resources. User-defined (named) resources cannot use these names.
const (
	ResourceLoad   = "load"   // the measured load, or else the declared weight, of the copies
	ResourceBytes  = "bytes"  // the size of the copies
	ResourceCopies = "copies" // the number of copies
)

// Amount is a quantity of a named resource, in thousandths.
type Amount int64

// Limits of named resources.
const (
	AmountOne             Amount = 1000
	AmountMax                    = 100_000_000_000_000 * AmountOne
	ResourcesMax                 = 16 // the most named resources that one node or chain may list
	ResourceNameLengthMax        = 64
)

// AmountOf returns a number as an amount, rounded to the nearest thousandth. A positive number gives at least
// one thousandth.
func AmountOf(f float64) (Amount, error) {
	if !(f >= 0 && f <= AmountMax.Float()) {
		return 0, fmt.Errorf("%v is not within 0..%v", f, AmountMax.Decimal())
	}
	whole, fraction := math.Modf(f)
	a := Amount(whole)*AmountOne + Amount(math.Round(fraction*float64(AmountOne)))
	if a == 0 && f > 0 {
		return 1, nil
	}
	return a, nil
}

// ParseAmount parses a number like those in expressions: 0.5, 32, 64GiB.
func ParseAmount(text string) (Amount, error) {
	f, ok := parseNumber(text)
	if !ok {
		return 0, fmt.Errorf("%.40q is not a number such as 0.5, 32 or 64GiB", text)
	}
	return AmountOf(f)
}

// Float returns the amount in whole units.
func (a Amount) Float() float64 {
	return float64(a/AmountOne) + float64(a%AmountOne)/float64(AmountOne)
}

// String returns the amount for people: as a size, such as 1.5GiB, if that is short and exact, and
// else as a number. [ParseAmount] reads both.
func (a Amount) String() string {
	for _, u := range [...]struct {
		name       string
		size, from float64
	}{{"TiB", 1 << 40, 1 << 40}, {"GiB", 1 << 30, 1 << 30}, {"TB", 1e12, 1e12}, {"GB", 1e9, 1e9}, {"MiB", 1 << 20, 1 << 20}, {"MB", 1e6, 1e8}} {
		if a.Float() < u.from {
			continue
		}
		text := strconv.FormatFloat(math.Round(a.Float()/u.size*100)/100, 'f', -1, 64) + u.name
		if back, err := ParseAmount(text); err == nil && back == a {
			return text
		}
	}
	return a.Decimal()
}

// Decimal returns the amount as a number of whole units.
func (a Amount) Decimal() string {
	if a < 0 {
		return "-" + (-a).Decimal()
	}
	text := strconv.FormatInt(int64(a/AmountOne), 10)
	if rest := a % AmountOne; rest != 0 {
		text += strings.TrimRight(fmt.Sprintf(".%03d", int64(rest)), "0")
	}
	return text
}

// Resource is an amount of something that the user has named, such as cpu.
type Resource struct {
	Name   string
	Amount Amount
}

// Resources is sorted by name, without duplicates, and immutable. A resource that it does not
// list has the amount 0. Create it with [ResourcesOf].
type Resources []Resource

// ResourcesOf returns the resources in m, except those with the amount 0.
func ResourcesOf(m map[string]float64) (Resources, error) {
	var list Resources
	for _, name := range sortedKeys(m) {
		if err := checkResourceName(name); err != nil {
			return nil, err
		}
		a, err := AmountOf(m[name])
		if err != nil {
			return nil, fmt.Errorf("resource %s: %w", name, err)
		}
		if a > 0 {
			list = append(list, Resource{name, a})
		}
	}
	return list, list.Check()
}

// Check returns an error unless the resources are sorted, without duplicates, and within their
// limits.
func (l Resources) Check() error {
	if len(l) > ResourcesMax {
		return fmt.Errorf("%d resources given: at most %d are allowed", len(l), ResourcesMax)
	}
	for i, r := range l {
		if err := checkResourceName(r.Name); err != nil {
			return err
		}
		if i > 0 && l[i-1].Name >= r.Name {
			return fmt.Errorf("resource %q follows %q: resources must be sorted, each name once", r.Name, l[i-1].Name)
		}
		if r.Amount <= 0 || r.Amount > AmountMax {
			return fmt.Errorf("resource %s: %v is not within 0.001..%v", r.Name, r.Amount.Decimal(), AmountMax.Decimal())
		}
	}
	return nil
}

func checkResourceName(name string) error {
	if name == ResourceLoad || name == ResourceBytes || name == ResourceCopies {
		return fmt.Errorf("resource name %q is reserved: every cluster has load, bytes and copies", name)
	}
	return ident.Check("resource name", name, ResourceNameLengthMax)
}

// Get returns the amount of a resource.
func (l Resources) Get(name string) Amount {
	for i := range l { // a linear search, because the list is short
		if l[i].Name == name {
			return l[i].Amount
		}
	}
	return 0
}

// Add returns l + times*other, leaving out resources whose sum is 0. It modifies neither list.
func (l Resources) Add(other Resources, times int64) Resources {
	if len(other) == 0 {
		return l
	}
	sum := append(make(Resources, 0, max(len(l), len(other))), l...)
	for _, r := range other {
		i, found := slices.BinarySearchFunc(sum, r.Name, func(x Resource, name string) int { return cmp.Compare(x.Name, name) })
		if !found {
			sum = slices.Insert(sum, i, Resource{Name: r.Name})
		}
		sum[i].Amount += Amount(times) * r.Amount
	}
	if sum = slices.DeleteFunc(sum, func(r Resource) bool { return r.Amount == 0 }); len(sum) == 0 {
		return nil
	}
	return sum
}

// Map returns the resources as a new map, or nil if there are none.
func (l Resources) Map() map[string]float64 {
	if len(l) == 0 {
		return nil
	}
	m := make(map[string]float64, len(l))
	for _, r := range l {
		m[r.Name] = r.Amount.Float()
	}
	return m
}

// Used returns the named resources that the copies on a node use. A copy counts from when it is assigned
// until the node reports it gone (docs/internals/rules.md#s10).
func (v *View) Used(node NodeID) Resources {
	if v.Uses == nil {
		return nil
	}
	used, _ := v.Uses.Get(node)
	return used
}

// lackingResource returns the first named resource of which n has too little left for a copy of c, or "".
func (v *View) lackingResource(c *Chain, n *Node) string {
	if len(c.Spec.Uses) == 0 {
		return ""
	}
	used := v.Used(n.ID)
	for _, r := range c.Spec.Uses {
		if r.Amount > n.Resources.Get(r.Name)-used.Get(r.Name) {
			return r.Name
		}
	}
	return ""
}

// SizeOf returns the bytes that a new copy of c needs: the size of its content or, without
// content, the largest of the spec's size and what its copies have reported.
func (v *View) SizeOf(c *Chain) int64 {
	if v.FeatureLevel < GoalsLevel {
		return c.SizeBytes()
	}
	return max(c.SizeBytes(), c.StoredBytes())
}

// StoredBytes returns the real size of a copy of c: that of its content or, without content, the
// largest that a ready copy has reported.
func (c *Chain) StoredBytes() int64 {
	if c.Content != nil {
		return c.Content.Size
	}
	size := int64(0)
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == Ready && !h.Lost {
			size = max(size, h.SizeBytes)
		}
	}
	return size
}

// DiskFullDefault is the default of Config.DiskFull.
const DiskFullDefault = 0.95

// FullAt returns the share of its capacity beyond which a disk counts as full.
func (c Config) FullAt() float64 { return cmp.Or(c.DiskFull, DiskFullDefault) }

// Balances reports whether the rebalancer evens out the use of a resource across nodes.
func (c Config) Balances(resource string) bool {
	if c.BalanceResources == "" {
		return resource != ResourceCopies
	}
	for name := range strings.SplitSeq(c.BalanceResources, ",") {
		if name == resource || name == BalanceNamed && checkResourceName(resource) == nil {
			return true
		}
	}
	return false
}

// BalanceNamed stands for all named resources in Config.BalanceResources.
const BalanceNamed = "*"

// BalanceResourcesDefault is what an empty Config.BalanceResources means.
const BalanceResourcesDefault = ResourceLoad + "," + ResourceBytes + "," + BalanceNamed

// validateGoals checks the settings of the placement goals.
func (c Config) validateGoals() error {
	if c.DiskFull != 0 && !(c.DiskFull >= 0.1 && c.DiskFull <= 1) {
		return FieldErrorf("disk_full", "%v is not within 0.1..1", c.DiskFull)
	}
	if c.BalanceResources == "" {
		return nil
	}
	names := strings.Split(c.BalanceResources, ",")
	if len(names) > 2*ResourcesMax {
		return FieldErrorf("balance_resources", "%d names given, at most %d are allowed", len(names), 2*ResourcesMax)
	}
	for i, name := range names {
		if err := ident.Check("resource name", name, ResourceNameLengthMax); err != nil && name != BalanceNamed {
			return FieldErrorf("balance_resources", "%w", err)
		}
		if slices.Contains(names[:i], name) {
			return FieldErrorf("balance_resources", "%q is given twice", name)
		}
	}
	return nil
}
