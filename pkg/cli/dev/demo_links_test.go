/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"encoding/csv"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"
)

// checkLinks follows the links of Models, and of Usage in each grouping. It computes each number again from the CSV of
// the list behind its link, so that no aggregation judges itself. The periods end before the live traffic begins.
func checkLinks(t *testing.T, loginURL string, start time.Time) {
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar}
	getBody(t, browser, loginURL)
	baseURL, _, _ := strings.Cut(loginURL, "/?")
	c := &crawler{
		t: t, browser: browser, baseURL: baseURL,
		pages: map[string]*html.Node{}, lists: map[string]requestList{}, compared: map[string]int{},
	}
	period := func(since, until time.Duration) string {
		format := func(age time.Duration) string { return start.Add(-age).UTC().Format(time.RFC3339) }
		return url.Values{"since": {format(since)}, "until": {format(until)}}.Encode()
	}
	// Short periods keep the lists small. The latest has the outage, and the earlier the stopped answer.
	latest, earlier := period(80*time.Minute, 0), period(48*time.Hour+10*time.Minute, 48*time.Hour-10*time.Minute)
	withGateway := period(169*time.Hour+10*time.Minute, 169*time.Hour-10*time.Minute)
	for _, target := range []string{
		"/models?" + latest, "/models?" + earlier, "/usage?_by=cancelled&" + earlier, "/usage?" + withGateway,
	} {
		c.followLinks(target)
	}
	for _, grouping := range findAll(findAll(c.visit("/usage?"+latest), "nav", "Group by")[0], "a") {
		c.followLinks(attribute(grouping, "href"))
	}
	for _, by := range []string{"tool", "status", "score.helpful"} {
		c.followLinks("/usage?_by=" + by + "&" + latest)
	}

	t.Logf("compared %v on %d pages with %d lists", c.compared, len(c.pages), len(c.lists))
	for _, place := range []string{"service", "outage", "group", "total", "tab", "step", "side"} {
		if c.compared[place] == 0 {
			t.Errorf("found no number of a %s", place)
		}
	}
}

// crawler requests each URL once.
type crawler struct {
	t       *testing.T
	browser *http.Client
	baseURL string
	pages   map[string]*html.Node
	lists   map[string]requestList
	// compared counts the numbers by their place on a page.
	compared map[string]int
}

func (c *crawler) get(target string) string {
	response, err := c.browser.Get(c.baseURL + target)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		c.t.Fatalf("%s: got %s and error %v: %s", target, response.Status, err, body)
	}
	return string(body)
}

func (c *crawler) followLinks(target string) {
	for _, link := range findAll(findAll(c.visit(target), "main")[0], "a") {
		if href := attribute(link, "href"); !strings.HasPrefix(href, "/?") {
			c.visit(href)
		} else if len(c.list(href)) == 0 {
			c.t.Errorf("%s: the link %q leads to the empty list %s", target, text(link), href)
		}
	}
}

// visit returns a page. If that is Models or Usage, it checks the numbers.
func (c *crawler) visit(target string) *html.Node {
	if c.pages[target] != nil {
		return c.pages[target]
	}
	page, err := html.Parse(strings.NewReader(c.get(target)))
	if err != nil {
		c.t.Fatal(err)
	}
	c.pages[target] = page
	for _, services := range findAll(page, "div", "Services") {
		c.checkServices(target, services)
	}
	for _, groups := range findAll(page, "div", "Groups") {
		c.checkUsage(target, page, groups)
	}
	for _, pair := range findAll(page, "div", "Measures") {
		head, rows := readTable(pair)
		for _, row := range rows {
			for side := 1; side <= 2; side++ {
				c.compare(target, "side", text(row[0]), text(row[side]), c.list(firstLink(head[side])))
			}
		}
	}
	return page
}

// list downloads the requests of a list, and checks the total above it.
func (c *crawler) list(target string) requestList {
	if list, exists := c.lists[target]; exists {
		return list
	}
	_, query, _ := strings.Cut(target, "?")
	_, total, _ := strings.Cut(c.get("/total?"+query), "<b>")
	if strings.HasPrefix(total, "0<") {
		return nil // An empty list has no download.
	}
	records, err := csv.NewReader(strings.NewReader(c.get("/download/csv?" + query))).ReadAll()
	if err != nil {
		c.t.Fatal(err)
	}
	list := requestList{}
	for _, record := range records[1:] {
		request := map[string]string{}
		for i, column := range records[0] {
			request[column] = record[i]
		}
		list[request["correlation_id"]] = request
	}
	c.lists[target] = list
	c.compare(target, "list", "Requests", total, list)
	return list
}

var outagePattern = regexp.MustCompile(`^(?:(.* %) of \S+|(\d+) of the last (\d+))(?: answered)? requests? failed$`)

func (c *crawler) checkServices(target string, services *html.Node) {
	head, rows := readTable(services)
	for _, row := range rows {
		if strings.Contains(text(row[0]), "Silent") {
			continue // Its link leads to earlier requests.
		}
		list := c.list(firstLink(row[0]))
		for i, cell := range row {
			label := text(head[i])
			if _, isMeasure := list.measure(label); isMeasure {
				c.compare(target, "service", label, text(cell), list)
			}
			if label == "Requests" {
				c.compare(target, "service", label, text(findAll(c.visit(firstLink(cell)), "nav", "Measure")[0]), list)
			}
		}
		for _, link := range findAll(row[0], "a") {
			switch href, match := attribute(link, "href"), outagePattern.FindStringSubmatch(text(link)); {
			case match == nil:
			case match[1] != "":
				withListedFailures := list.where("failed", "false")
				maps.Copy(withListedFailures, c.list(href))
				c.compare(target, "outage", "Failure rate", match[1], withListedFailures)
			default:
				c.compare(target, "outage", "Requests", match[2], c.list(href))
				c.compare(target, "outage", "Requests", match[3], c.list(href+"&failed=false"))
			}
		}
	}
}

func (c *crawler) checkUsage(target string, page, groupTable *html.Node) {
	all, groups := requestList{}, map[string]requestList{}
	head, rows := readTable(groupTable)
	hasTotal := strings.HasPrefix(text(rows[len(rows)-1][0]), "Total") // Hops have none.
	for n, row := range rows {
		place, list := "total", all
		if n < len(rows)-1 || !hasTotal {
			place, list = "group", c.list(firstLink(row[0]))
			groups[text(row[0])] = list
			maps.Copy(all, list)
		}
		for i := 1; i < len(row); i++ {
			c.compare(target, place, text(head[i]), text(row[i]), list)
		}
	}

	var charted string
	for _, tab := range findAll(findAll(page, "nav", "Measure")[0], "a") {
		if tab.LastChild != tab.FirstChild {
			c.compare(target, "tab", text(tab.FirstChild), text(tab.LastChild), all)
		}
		if attribute(tab, "aria-current") != "" {
			charted = text(tab.FirstChild)
		}
	}

	head, rows = readTable(findAll(page, "div", "Steps")[0])
	for _, row := range rows {
		rest := maps.Clone(c.list(firstLink(row[0])))
		for i := 1; i < len(row); i++ {
			// A last column such as "54 others" takes the rest.
			group, isGroup := groups[text(head[i])]
			series := requestList{}
			for id, request := range rest {
				if !isGroup || group[id] != nil {
					series[id] = request
					delete(rest, id)
				}
			}
			c.compare(target, "step", charted, text(row[i]), series)
		}
	}
}

var numberPattern = regexp.MustCompile(`([\d,]+(?:\.(\d+))?)( s$| ms$| %)?`)

// compare allows for the rounding of the number that is shown. A text without a number stands for 0, or for no value.
func (c *crawler) compare(target, place, label, shown string, list requestList) {
	if label == "Cut-off or empty answers" {
		return // The CSV lacks that column.
	}
	want, isMeasure := list.measure(label)
	if !isMeasure {
		c.t.Fatalf("%s: add %q to requestList.measure", target, label)
	}
	var got, tolerance float64
	if match := numberPattern.FindStringSubmatch(shown); match != nil {
		unit := map[string]float64{"": 1, " ms": 1, " s": 1000, " %": 0.01}[match[3]]
		got = unit * parseNumber(match[1])
		tolerance = unit * 0.501 * math.Pow10(-len(match[2]))
		if isLatency := strings.HasSuffix(match[3], "s"); isLatency {
			tolerance += 0.016 * want // See table.Histogram.Quantile.
		}
		c.compared[place]++
	}
	if math.Abs(got-want) > tolerance {
		c.t.Fatalf("%s: a %s has %s %q, but its list of %d gives %v", target, place, label, shown, len(list), want)
	}
}

// requestList has the columns of each request by its correlation ID.
type requestList map[string]map[string]string

func (l requestList) where(column, value string) requestList {
	matches := maps.Clone(l)
	maps.DeleteFunc(matches, func(_ string, request map[string]string) bool { return request[column] != value })
	return matches
}

func (l requestList) size() float64 {
	return float64(len(l))
}

// count returns the number of requests that have a value.
func (l requestList) count(column string) float64 {
	return l.size() - l.where(column, "").size()
}

func (l requestList) sum(column string) (sum float64) {
	for _, request := range l {
		sum += parseNumber(request[column])
	}
	return sum
}

func (l requestList) mean(column string) float64 {
	return l.sum(column) / max(l.count(column), 1)
}

func (l requestList) latency(quantile float64) float64 {
	ranked := []float64{0}
	for _, request := range l.where("failed", "false") {
		ranked = append(ranked, parseNumber(request["duration_ms"]))
	}
	slices.Sort(ranked)
	return ranked[int(math.Ceil(quantile*float64(len(ranked)-1)))]
}

func (l requestList) measure(label string) (value float64, exists bool) {
	switch label {
	case "Requests":
		return l.size(), true
	case "Without a response":
		return l.where("failed", "").size(), true
	case "Failure rate":
		answered := l.where("cancelled", "")
		return answered.where("failed", "true").size() / max(answered.size(), 1), true
	case "Cancelled":
		return l.count("cancelled") / max(l.size(), 1), true
	case "Median latency", "Latency, median":
		return l.latency(0.5), true
	case "p95 latency", "Latency, p95":
		return l.latency(0.95), true
	case "Tokens":
		return l.sum("input_tokens") + l.sum("output_tokens"), true
	case "Input tokens":
		return l.sum("input_tokens"), true
	case "Output tokens":
		return l.sum("output_tokens"), true
	case "Without tokens":
		return l.where("output_tokens", "").count("cancelled"), true
	case "Cost":
		return l.sum("cost"), true
	case "Input tokens per request":
		return l.mean("input_tokens"), true
	case "Output tokens per request":
		return l.mean("output_tokens"), true
	case "Cost per successful request":
		if withoutTokens, _ := l.measure("Without tokens"); withoutTokens > 0 {
			return 0, true
		}
		return l.where("failed", "false").mean("cost"), true
	case "Mean helpful", "Score helpful, mean":
		return l.mean("score.helpful"), true
	case "Votes on helpful", "Score helpful, requests":
		return l.count("score.helpful"), true
	}
	return 0, false
}

// parseNumber returns 0 for an empty cell.
func parseNumber(cell string) float64 {
	number, _ := strconv.ParseFloat(strings.ReplaceAll(cell, ",", ""), 64)
	return number
}

// findAll returns the elements with a tag, and with an aria-label if one is given.
func findAll(root *html.Node, tag string, label ...string) (found []*html.Node) {
	for node := range root.Descendants() {
		hasTag := node.Type == html.ElementNode && node.Data == tag
		if hasTag && (len(label) == 0 || attribute(node, "aria-label") == label[0]) {
			found = append(found, node)
		}
	}
	return found
}

func readTable(table *html.Node) (head []*html.Node, rows [][]*html.Node) {
	for _, row := range findAll(table, "tr") {
		rows = append(rows, append(findAll(row, "th"), findAll(row, "td")...))
	}
	return rows[0], rows[1:]
}

func attribute(node *html.Node, name string) string {
	for _, attribute := range node.Attr {
		if attribute.Key == name {
			return attribute.Val
		}
	}
	return ""
}

func firstLink(node *html.Node) string {
	return attribute(findAll(node, "a")[0], "href")
}

func text(root *html.Node) string {
	var words []string
	for _, node := range slices.AppendSeq([]*html.Node{root}, root.Descendants()) {
		if node.Type == html.TextNode {
			words = append(words, strings.Fields(node.Data)...)
		}
	}
	return strings.Join(words, " ")
}
