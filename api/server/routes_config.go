package server

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/strictjson"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// patchesMax is how often a PATCH is repeated because of concurrent changes. Patches take turns, so
// those are other writes.
const patchesMax = 5

// configChange names the body of a change in the OpenAPI document. Unlike an answer, it may lack keys.
type configChange api.Config

func (s *Server) addConfigRoutes() {
	handle(s, route{
		method: http.MethodGet, path: "/v1/config", id: "get-config", summary: "The replicated configuration",
		kind: read, doc: routeDoc{statuses: []int{http.StatusOK, http.StatusNotModified}, gives: generationTag()},
	}, s.getConfig)
	handle(s, route{
		method: http.MethodPut, path: "/v1/config", id: "put-config", summary: "Replace the configuration; missing keys get their default",
		kind: write, body: configChange{}, doc: configDoc(),
	}, s.putConfig)
	handle(s, route{
		method: http.MethodPatch, path: "/v1/config", id: "patch-config", summary: "Change some keys; null means the default",
		kind: write, body: configChange{}, doc: configDoc(),
	}, s.patchConfig)
}

func (s *Server) getConfig(ctx context.Context, _ *ReadParams) (*api.Config, error) {
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	x := exchangeOf(ctx)
	unchanged, err := x.conditions.checkRead(configResource(v))
	if err != nil {
		return nil, err
	}
	if unchanged {
		x.status = http.StatusNotModified
	}
	return showConfig(x, v), nil
}

func showConfig(x *exchange, v *fsm.View) *api.Config {
	x.w.Header().Set("ETag", configResource(v).etag())
	out := renderConfig(&v.Config)
	if v.FeatureLevel >= placement.QuotaLevel { // an older leader would refuse the key in a PUT
		out.StateQuota = api.Quota(v.Config.StateQuota.String())
	}
	if v.FeatureLevel >= placement.ReturnBanLevel {
		out.ReturnBanCooldowns = json.Number(v.Config.ReturnBanCooldowns.String())
	}
	if v.FeatureLevel >= feature.Steady {
		out.LoadHalfLife = api.HalfLife(v.Config.LoadHalfLife.String())
		out.EvictAfter = v.Config.EvictAfter.String()
	}
	if v.FeatureLevel >= feature.Paced {
		out.EvictShare = cmp.Or(v.Config.EvictShare, 1)
	}
	return out
}

func (s *Server) putConfig(ctx context.Context, _ *WriteParams) (*api.Config, error) {
	x := exchangeOf(ctx)
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil {
		return nil, err
	}
	base := placement.DefaultConfig()
	base.EvictAfter = v.Config.EvictAfter // a client that does not know a key must not reset it
	base.EvictShare = v.Config.EvictShare
	cfg, err := merge(x.body, base)
	if err != nil {
		return nil, err
	}
	r, err := s.writeIf(ctx, guardedWrite{configResource, false, func(req fsm.Request, g guard) (fsm.Result, error) {
		return s.writeConfig(ctx, req, cfg, g.generation)
	}})
	if err == nil {
		err = refused(r)
	}
	if err != nil {
		return nil, err
	}
	return showConfig(x, s.cfg.State.View()), nil
}

// patchConfig merges the keys into the present configuration, and writes the result if that has
// not changed meanwhile. Each attempt needs its own idempotency key, because the refusal of an
// earlier one is remembered.
func (s *Server) patchConfig(ctx context.Context, _ *WriteParams) (*api.Config, error) {
	x := exchangeOf(ctx)
	release, err := s.turns.take(ctx, x.r.URL.Path)
	if err != nil {
		return nil, err
	}
	defer release()
	for try := 0; ; try++ {
		v, err := s.readLatest(ctx)
		if err != nil {
			return nil, err
		}
		cfg, err := merge(x.body, v.Config)
		if err != nil {
			return nil, err
		}
		at := v.ConfigGeneration
		req := fsm.Request{Key: x.request.Key + "/" + strconv.Itoa(try), Hash: x.request.Hash}
		if failed := x.conditions.checkWrite(configResource(v)); failed != nil {
			if at = noGeneration; !v.Answered(req.Key) { // else a retry, which gets its first answer
				return nil, failed
			}
		}
		r, err := s.writeConfig(ctx, req, cfg, at)
		if err == nil && r.Code == placement.StaleGeneration && try < patchesMax {
			continue
		}
		if err == nil {
			err = refused(r)
		}
		if err != nil {
			return nil, err
		}
		return showConfig(x, s.cfg.State.View()), nil
	}
}

// merge returns base with the keys of a JSON object replaced. null restores the default.
func merge(body []byte, base placement.Config) (placement.Config, error) {
	out := renderConfig(&base)
	if err := strictjson.Decode(body, out, false, new(strictjson.Fields)); err != nil {
		return base, err
	}
	var keys map[string]json.RawMessage
	if err := json.Unmarshal(body, &keys); err != nil {
		return base, api.InvalidField("body", "the body is not valid JSON: %v", err)
	}
	def := placement.DefaultConfig()
	all, err := json.Marshal(renderConfig(&def))
	if err != nil {
		return base, errorf("encode the default configuration: %w", err)
	}
	var defaults map[string]json.RawMessage
	if err := json.Unmarshal(all, &defaults); err != nil {
		return base, errorf("decode the default configuration: %w", err)
	}
	for name, value := range keys {
		if string(value) != "null" {
			delete(defaults, name)
		}
	}
	for name := range defaults {
		if _, given := keys[name]; !given {
			delete(defaults, name)
		}
	}
	reset, err := json.Marshal(defaults)
	if err != nil {
		return base, errorf("encode the defaults: %w", err)
	}
	if err := strictjson.Decode(reset, out, false, new(strictjson.Fields)); err != nil {
		return base, err
	}
	if out.DiskFull == 0 { // which means the default in the state
		return base, api.InvalidField("disk_full", "disk_full: 0 is not within 0.1..1")
	}
	cfg := readConfig(out)
	if string(keys["state_quota"]) == "null" {
		cfg.StateQuota = placement.QuotaAuto
	} else if cfg.StateQuota, err = readQuota(out.StateQuota); err != nil {
		return base, err
	}
	if string(keys["return_ban_cooldowns"]) == "null" {
		cfg.ReturnBanCooldowns = placement.ReturnCooldowns
	} else if out.ReturnBanCooldowns != "" {
		cfg.ReturnBanCooldowns, err = placement.ParseBanLength(out.ReturnBanCooldowns.String())
		if err != nil {
			return base, api.InvalidField("return_ban_cooldowns", "%v", err)
		}
	}
	if string(keys["load_half_life"]) == "null" {
		out.LoadHalfLife = api.HalfLife(def.LoadHalfLife.String())
	}
	if _, given := keys["load_half_life"]; given {
		cfg.LoadHalfLife, err = placement.ParseHalfLife(string(out.LoadHalfLife))
		if err != nil {
			return base, api.InvalidField("load_half_life", "%v", err)
		}
	}
	switch string(keys["evict_after"]) {
	case "":
		cfg.EvictAfter = base.EvictAfter
	case "null":
		cfg.EvictAfter = def.EvictAfter
	default:
		cfg.EvictAfter, err = units.ParseDuration(out.EvictAfter)
		if err != nil {
			return base, api.InvalidField("evict_after", "evict_after: %v", err)
		}
	}
	switch given := string(keys["evict_share"]); {
	case given == "":
		cfg.EvictShare = base.EvictShare
	case given == "null":
		cfg.EvictShare = def.EvictShare
	case out.EvictShare <= 0 || out.EvictShare > 1:
		return base, api.InvalidField("evict_share", "evict_share: %v is not above 0 and at most 1", out.EvictShare)
	default:
		cfg.EvictShare = unlessDefault(out.EvictShare, 1)
	}
	if err := cfg.Validate(); err != nil {
		return cfg, api.InvalidField(fieldOf(err), "%v", err)
	}
	return cfg, nil
}

func (s *Server) writeConfig(ctx context.Context, req fsm.Request, cfg placement.Config, at placement.Generation) (fsm.Result, error) {
	reason, err := exchangeOf(ctx).reasonOf("")
	if err != nil {
		return fsm.Result{}, err
	}
	if cfg, err = s.configAtLevel(ctx, cfg); err != nil {
		return fsm.Result{}, err
	}
	op := fsm.NewPutConfig(cfg)
	op.IfGeneration = at
	return s.submit(ctx, reason, req, op)
}

// configAtLevel returns cfg as the cluster's feature level stores it. It refuses settings that need a
// higher one.
func (s *Server) configAtLevel(ctx context.Context, cfg placement.Config) (placement.Config, error) {
	if cfg.BalanceResources != "" || cfg.DiskFull != 0 {
		if err := s.awaitLevel(ctx, placement.GoalsLevel, "setting balance_resources or disk_full"); err != nil {
			return cfg, err
		}
	}
	if cfg.StateQuota != placement.QuotaUnset {
		if err := s.awaitLevel(ctx, placement.QuotaLevel, "setting state_quota"); err != nil {
			return cfg, err
		}
	}
	if cfg.ReturnBanCooldowns.Cooldowns() != placement.ReturnCooldowns {
		if err := s.awaitLevel(ctx, placement.ReturnBanLevel, "setting return_ban_cooldowns"); err != nil {
			return cfg, err
		}
	}
	if cfg.LoadHalfLife.Duration() != placement.DefaultConfig().LoadHalfLife.Duration() {
		if err := s.awaitLevel(ctx, feature.Steady, "setting load_half_life"); err != nil {
			return cfg, err
		}
	}
	if cfg.EvictAfter != 0 {
		if err := s.awaitLevel(ctx, feature.Steady, "setting evict_after"); err != nil {
			return cfg, err
		}
	}
	if cfg.EvictShare != 0 {
		if err := s.awaitLevel(ctx, feature.Paced, "setting evict_share"); err != nil {
			return cfg, err
		}
	}
	if cfg.WithOwnership() != cfg.WithoutOwnership().WithOwnership() {
		if err := s.awaitLevel(ctx, feature.Owners, "setting lease_ttl, handover_timeout or owner_cooldown"); err != nil {
			return cfg, err
		}
	}
	level := s.cfg.State.View().FeatureLevel
	if level < feature.Steady {
		cfg.LoadHalfLife = 0 // older builds do not know the field
	}
	if level < placement.ReturnBanLevel {
		cfg.ReturnBanCooldowns = 0 // older builds do not know the field
	}
	if level < feature.Owners { // older builds do not know the keys
		cfg = cfg.WithoutOwnership()
	}
	if level < fsm.VersionsLevel { // older builds do not know the key
		if cfg.DeleteGrace != 0 && cfg.DeleteGrace != placement.DefaultConfig().DeleteGrace {
			return cfg, s.requireLevel(fsm.VersionsLevel, "delete_grace")
		}
		cfg.DeleteGrace = 0
	}
	return cfg, nil
}
