/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
)

const chatPath = "/v1/chat/completions"

type object = map[string]any

type product struct {
	name, sku string
	euros     float64
	// isLegacy says that the product's catalog returns the price in cents, which causes the wrong refund.
	isLegacy bool
}

var (
	kettle   = product{name: "kettle", sku: "KET-7", euros: 49.9, isLegacy: true}
	products = []product{
		{name: "toaster", sku: "TOA-2", euros: 35},
		{name: "teapot", sku: "TEA-4", euros: 18.5},
		{name: "lamp", sku: "LAM-1", euros: 62},
		{name: "blanket", sku: "BLA-9", euros: 44.5},
		{name: "vase", sku: "VAS-3", euros: 27},
	}
	colors = []string{"red", "green", "blue", "white", "black", "yellow", "gray"}
)

// shop simulates the applications that call the models.
type shop struct {
	// post sends a request to a service, and returns the body of its successful response.
	post   func(ctx context.Context, service Service, path string, body []byte) ([]byte, error)
	random *rand.Rand
	// pause simulates the time that a visitor takes to read an answer and type a follow-up question.
	pause func()
	// user is the ID of the current visitor.
	user string
	// lacksDistance replaces a feature of the fraud model with 0.
	lacksDistance bool
}

// visit sends the requests of one simulated customer or employee. number selects the scenario.
func (s *shop) visit(ctx context.Context, number int) error {
	const (
		paymentsPerBatch = 25
		users            = 60
	)

	s.user = strconv.Itoa(1 + s.random.IntN(users))
	item := products[s.random.IntN(len(products))]
	color := colors[s.random.IntN(len(colors))]
	order := 5000 + number%5000
	budget := 70 + number%199
	switch number % 12 {
	case 0, 8:
		return s.chat(ctx, assistant, fmt.Sprintf("Where is my order %d?", order), newTools(item, "out for delivery"))
	case 4:
		return s.refund(ctx, item, order)
	case 2, 9:
		return s.checkPayments(ctx, paymentsPerBatch)
	case 6, 11:
		return s.chat(ctx, copywriter, fmt.Sprintf("Advertise: %s %s no. %d", color, item.name, order), nil)
	default:
		return s.chat(ctx, finder, fmt.Sprintf("Find: %s %s under €%d", color, item.name, budget), nil)
	}
}

func (s *shop) refund(ctx context.Context, item product, order int, followUps ...string) error {
	question := fmt.Sprintf("The %s from order %d arrived broken. Please refund it.", item.name, order)
	return s.chat(ctx, assistant, question, newTools(item, "delivered"), followUps...)
}

// tool is a tool that the model can call. Its result is fixed, because the scripted model's arguments are known.
type tool struct{ name, description, result string }

func newTools(item product, status string) []tool {
	const shipping = 4.9

	price, catalog := item.euros, "main"
	if item.isLegacy {
		price, catalog = math.Round(100*item.euros), "legacy"
	}
	order := fmt.Sprintf(`{"item":%q,"sku":%q,"total":%.2f,"status":%q}`, item.name, item.sku, item.euros+shipping, status)
	return []tool{
		{"get_order", "Look up an order.", order},
		{"ask_policy", "Ask the policy expert.", "Yes. Damaged items are refunded at their price, without shipping."},
		{"get_price", "Look up a price.", fmt.Sprintf(`{"price":%g,"currency":"EUR","catalog":%q}`, price, catalog)},
		{"issue_refund", "Refund an amount in euros.", fmt.Sprintf(`{"refunded":%g}`, price)},
	}
}

// chat is the loop of an AI agent: it returns the result of each tool call, until the model calls no more tools.
// The visitor then asks the next follow-up question, if any.
func (s *shop) chat(ctx context.Context, service Service, question string, tools []tool, followUps ...string) error {
	request := struct {
		Model    string              `json:"model"`
		User     string              `json:"user"`
		Messages []shopmodel.Message `json:"messages"`
		Tools    []object            `json:"tools,omitempty"`
	}{Model: service.model, User: s.user}
	request.Messages = []shopmodel.Message{
		{Role: "system", Content: "You work in the " + service.team + " team of a shop for household goods."},
		{Role: "user", Content: question},
	}
	results := make(map[string]string)
	for _, t := range tools {
		function := object{"name": t.name, "description": t.description}
		request.Tools = append(request.Tools, object{"type": "function", "function": function})
		results[t.name] = t.result
	}

	for {
		body, err := s.postJSON(ctx, service, chatPath, request)
		if err != nil {
			return err
		}
		var response struct {
			Choices [1]struct{ Message shopmodel.Message }
		}
		if err := json.Unmarshal(body, &response); err != nil {
			return fmt.Errorf("decode the response of %s: %w", service.Name, err)
		}
		answer := response.Choices[0].Message
		request.Messages = append(request.Messages, answer)
		if len(answer.ToolCalls) == 0 {
			if len(followUps) == 0 {
				return nil
			}
			s.pause()
			request.Messages = append(request.Messages, shopmodel.Message{Role: "user", Content: followUps[0]})
			followUps = followUps[1:]
		}
		for _, call := range answer.ToolCalls {
			result := shopmodel.Message{Role: "tool", ToolCallID: call.ID, Content: results[call.Function.Name]}
			request.Messages = append(request.Messages, result)
		}
	}
}

// checkPayments sends a batch of standardized features to the fraud model.
func (s *shop) checkPayments(ctx context.Context, count int) error {
	// Round to multiples of 0.25, so that few distinct predictions exist. The demo tells users to search for the price
	// 4990, which must not match the digits of a prediction by chance.
	feature := func() float64 { return math.Floor(4*s.random.NormFloat64()+0.5) / 4 }
	instances := make([][]float64, count)
	for i := range instances {
		distance := feature()
		if s.lacksDistance {
			distance = 0
		}
		instances[i] = []float64{feature(), feature(), distance}
	}
	_, err := s.postJSON(ctx, fraud, "/v1/models/fraud:predict", object{"instances": instances})
	return err
}

func (s *shop) postJSON(ctx context.Context, service Service, path string, request any) ([]byte, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("encode a request to %s: %w", service.Name, err)
	}
	return s.post(ctx, service, path, body)
}
