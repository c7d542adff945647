/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"time"

	"github.com/shopspring/decimal"
	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Prices is a price list, as docs/table/usage.md describes it. Nil is a list without prices. Its JSON form is valid
// input for [ParsePrices].
type Prices struct {
	// Currency labels the amounts, and can be empty.
	Currency string `json:"currency,omitempty"`
	// Models lists the prices, sorted by their start date.
	Models []Price `json:"models"`
}

// Price is what a model or a service costs from one day on, until its next price starts.
type Price struct {
	// Model and Service select the requests to which the price applies. At least one of them is set.
	Model   string `json:"model,omitempty"`
	Service string `json:"service,omitempty"`
	// From is the first UTC day on which the price applies, such as 2026-12-01. Empty means that it always has.
	From string `json:"from,omitempty"`
	// Token prices are per million tokens. Either all or none of them are valid.
	Input      decimal.NullDecimal `json:"input,omitzero"`
	Cached     decimal.NullDecimal `json:"cached,omitzero"`
	CacheWrite decimal.NullDecimal `json:"cache_write,omitzero"`
	Output     decimal.NullDecimal `json:"output,omitzero"`
	// Request is charged for each request that has not failed, in addition to its tokens.
	Request decimal.NullDecimal `json:"request,omitzero"`

	start time.Time
}

type priceKey struct{ service, model string }

func (p Price) key() priceKey {
	return priceKey{service: p.Service, model: p.Model}
}

// ParsePrices reads a price list in YAML. An error names the line.
func ParsePrices(data []byte) (*Prices, error) {
	var file struct {
		Currency string      `yaml:"currency"`
		Models   []yaml.Node `yaml:"models"`
	}
	var document, next yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
		return nil, errors.New("line 1: missing models")
	} else if err != nil {
		return nil, locateSyntaxError(data, err)
	}
	if err := decoder.Decode(&next); !errors.Is(err, io.EOF) {
		return nil, errors.Join(err, fmt.Errorf("line %d: must be one YAML document", next.Line))
	}
	if err := decodeFields(document.Content[0], &file, "currency", "models"); err != nil {
		return nil, err
	}

	prices := &Prices{Currency: file.Currency, Models: []Price{}}
	isPriced := make(map[[3]string]bool)
	for _, node := range file.Models {
		price, err := parsePrice(&node)
		if err != nil {
			return nil, err
		}
		key := [3]string{price.Service, price.Model, price.From}
		if isPriced[key] {
			return nil, fmt.Errorf("line %d: %q has a price already: set a different date in from",
				node.Line, cmp.Or(price.Model, price.Service))
		}
		isPriced[key] = true
		prices.Models = append(prices.Models, price)
	}
	slices.SortStableFunc(prices.Models, func(a, b Price) int { return a.start.Compare(b.start) })
	return prices, nil
}

var syntaxErrorPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// locateSyntaxError finds an error's line by bisection: it ends the shortest prefix of the file with the same error.
// The YAML library names no line for the first line or for an unknown alias, and the line before for an unclosed
// bracket.
func locateSyntaxError(data []byte, err error) error {
	ends := []int{0}
	for line := range bytes.Lines(data) {
		ends = append(ends, ends[len(ends)-1]+len(line))
	}
	number := sort.Search(len(ends)-1, func(lines int) bool {
		partErr := yaml.Unmarshal(data[:ends[lines]], &yaml.Node{})
		return partErr != nil && partErr.Error() == err.Error()
	})
	return fmt.Errorf("line %d: invalid YAML: %s", number, syntaxErrorPrefix.ReplaceAllString(err.Error(), ""))
}

// decodeFields decodes a map that may have only the given fields.
func decodeFields(node *yaml.Node, target any, names ...string) error {
	if node.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: must be a map with the fields %v", node.Line, names)
	}
	for field := range slices.Chunk(node.Content, 2) {
		if key := field[0]; !slices.Contains(names, key.Value) {
			return fmt.Errorf("line %d: unknown field %q: must be one of %v", key.Line, key.Value, names)
		}
	}
	return node.Decode(target)
}

// amountPattern matches a price. It allows only two exponent digits, because exact arithmetic writes out all digits.
var amountPattern = regexp.MustCompile(`^\d*\.?\d+([eE][-+]?\d\d?)?$`)

func parsePrice(node *yaml.Node) (Price, error) {
	var fields map[string]yaml.Node
	err := decodeFields(node, &fields, "model", "service", "from", "input", "cached", "cache_write", "output", "request")
	if err != nil {
		return Price{}, err
	}
	// Resolve YAML aliases such as *llama, whose Value would otherwise be the name of the anchor.
	for name, field := range fields {
		if field.Alias != nil {
			fields[name] = *field.Alias
		}
	}
	parseAmount := func(name string, fallback decimal.NullDecimal) decimal.NullDecimal {
		field, exists := fields[name]
		if !exists {
			return fallback
		}
		if !amountPattern.MatchString(field.Value) {
			err = fmt.Errorf("line %d: invalid %s %q: must be a number such as 0.15", field.Line, name, field.Value)
			return fallback
		}
		return decimal.NewNullDecimal(decimal.RequireFromString(field.Value))
	}

	var none decimal.NullDecimal
	price := Price{Model: fields["model"].Value, Service: fields["service"].Value, From: fields["from"].Value}
	price.Input = parseAmount("input", none)
	price.Cached = parseAmount("cached", price.Input)
	price.CacheWrite = parseAmount("cache_write", price.Input)
	price.Output = parseAmount("output", none)
	price.Request = parseAmount("request", none)
	if err != nil {
		return Price{}, err
	}
	if from, exists := fields["from"]; exists {
		if price.start, err = time.Parse(time.DateOnly, price.From); err != nil {
			return Price{}, fmt.Errorf("line %d: invalid from %q: must be a date such as 2026-12-01", from.Line, from.Value)
		}
	}

	hasTokenPrice := price.Cached.Valid || price.CacheWrite.Valid || price.Output.Valid
	switch {
	case price.Model == "" && price.Service == "":
		return Price{}, fmt.Errorf("line %d: missing model or service", node.Line)
	case hasTokenPrice && !(price.Input.Valid && price.Output.Valid):
		return Price{}, fmt.Errorf("line %d: a price for tokens needs input and output: write 0 if free", node.Line)
	case !hasTokenPrice && !price.Request.Valid:
		return Price{}, fmt.Errorf("line %d: missing price: set input and output, or request", node.Line)
	}
	return price, nil
}

// Cost returns the cost of one exchange, without its sampling weight. It is invalid if the model has no price, or if
// the exchange has nothing that the price applies to.
func (p *Prices) Cost(x *table.Exchange) decimal.NullDecimal {
	price, isFound := p.lookup(x.Service, x.ResponseModel, x.Model, x.Time.Time())
	if !isFound || x.InferenceStatus == table.InferenceAuxiliary {
		return decimal.NullDecimal{}
	}
	sum := func(tokens *int64) table.Sum {
		if tokens == nil {
			return table.Sum{}
		}
		return table.Sum{Total: max(*tokens, 0), Count: 1}
	}
	totals := Totals{
		Requests:         1,
		InputTokens:      sum(x.InputTokens),
		CachedTokens:     sum(x.CachedTokens),
		CacheWriteTokens: sum(x.CacheWriteTokens),
		OutputTokens:     sum(x.OutputTokens),
	}
	if x.HasFailed() {
		totals.Failures = 1
	}
	return price.cost(totals)
}

// lookup returns the price of the model that answered, or else of the model that was asked for. So a price for gpt-4o
// also covers its answers as gpt-4o-2024-08-06. A model's price for this service comes first, and the service's price
// for any model comes last.
func (p *Prices) lookup(service, responseModel, model string, at time.Time) (Price, bool) {
	if p == nil {
		return Price{}, false
	}
	var keys []priceKey
	for _, key := range []priceKey{{service, responseModel}, {service, model}, {"", responseModel}, {"", model}} {
		if key.model != "" {
			keys = append(keys, key)
		}
	}
	for _, key := range append(keys, priceKey{service: service}) {
		for _, price := range slices.Backward(p.Models) {
			if price.key() == key && !price.start.After(at) {
				return price, true
			}
		}
	}
	return Price{}, false
}

// splitPeriod divides a filter into periods in which no price changes.
func (p *Prices) splitPeriod(filter table.Filter) []table.Filter {
	if p == nil {
		return []table.Filter{filter}
	}
	var periods []table.Filter
	for _, price := range p.Models {
		if price.start.After(filter.Since) && (filter.Until.IsZero() || price.start.Before(filter.Until)) {
			before := filter
			before.Until, filter.Since = price.start, price.start
			periods = append(periods, before)
		}
	}
	return append(periods, filter)
}

func (p Price) cost(t Totals) decimal.NullDecimal {
	var cost decimal.NullDecimal
	if charged := t.chargeable(); p.Request.Valid && charged > 0 {
		cost = decimal.NewNullDecimal(p.Request.Decimal.Mul(decimal.NewFromInt(charged)))
	}
	if !p.Input.Valid || !t.hasTokens() {
		return cost
	}
	addTokens := func(perMillion decimal.NullDecimal, tokens int64) {
		cost = decimal.NewNullDecimal(cost.Decimal.Add(perMillion.Decimal.Mul(decimal.New(tokens, -6))))
	}
	// rest counts the input tokens that were neither read from the prompt cache nor written to it. Tokens that were both
	// are subtracted twice, so rest can be negative. Writing them then costs the write price minus the input price. If
	// that difference is negative, clamp rest to avoid a negative cost.
	rest := max(t.InputTokens.Total-t.CachedTokens.Total, 0) - t.CacheWriteTokens.Total
	if p.CacheWrite.Decimal.LessThan(p.Input.Decimal) {
		rest = max(rest, 0)
	}
	addTokens(p.Input, rest)
	addTokens(p.Cached, t.CachedTokens.Total)
	addTokens(p.CacheWrite, t.CacheWriteTokens.Total)
	addTokens(p.Output, t.OutputTokens.Total)
	return cost
}
