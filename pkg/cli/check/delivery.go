/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const (
	// staleErrorAge is the age from which a delivery error may be outdated. An idle sidecar still tries its sink every
	// minute with a report, unless its profile sends no reports.
	staleErrorAge = 5 * time.Minute
	// hangingAge is how long a sink must have kept an agent waiting to be worth a warning.
	hangingAge = 10 * time.Second
	// fullBufferPercent is the use of the event buffer at which bodies are about to be omitted.
	fullBufferPercent = 90
)

// checkDelivery reports what the model's agents say about their deliveries.
func checkDelivery(s *Snapshot, m *Model) []Result {
	return append(checkSenders(s, m), describeDeadlines(s, m)...)
}

func checkSenders(s *Snapshot, m *Model) []Result {
	senders := m.senders()
	answered := slices.DeleteFunc(slices.Clone(senders), func(agent *Agent) bool { return agent.Status == nil })
	switch {
	case len(answered) > 0:
	case len(senders) > 0:
		return []Result{describeUnasked(senders[0])}
	case s.Pods.Err != nil:
		return []Result{unread(s.Pods.Err)}
	case len(m.terminating) > 0:
		return []Result{infof("no counts, because the status of the terminating pod %s could not be read",
			m.terminating[0].Pod.Name)}
	default:
		return []Result{infof("no counts, because no pod is running")}
	}

	var worst *Result
	for _, agent := range answered {
		problem := findDeliveryProblem(s, m, agent)
		if problem != nil && (worst == nil || compareSeverity(*problem, *worst) < 0) {
			worst = problem
		}
	}
	lost := countLosses(m)
	switch {
	case worst != nil && worst.Status == Info: // A later step fails with the cause.
		return []Result{lost.mention(*worst)}
	case worst != nil:
		return []Result{lost.rate(lost.mention(*worst))}
	}

	result := lost.rate(describeCounts(m, answered, lost))
	if len(answered) < len(senders) {
		result.Message += fmt.Sprintf(" (in %d of %d pods)", len(answered), len(senders))
	}
	return []Result{result}
}

func describeUnasked(agent *Agent) Result {
	if errors.Is(agent.Err, errNoAdminPort) {
		return skippedf("the sidecar in %s has no status port", agent.Container).
			withRemedy("Its errors are in the log of that container, and its counts in the metrics.")
	}
	result := unread(agent.Err)
	wasAsked := !errors.Is(agent.Err, errNotAsked) && !apierrors.IsForbidden(agent.Err)
	if wasAsked && agent.Container == queueProxyContainer {
		return result.withRemedy("Set queue-sidecar-image to Sidenote's image. If it is, read the log:\n%s",
			agent.logCommand())
	}
	return result
}

// findDeliveryProblem returns what is wrong with an agent's deliveries at present, or nil.
func findDeliveryProblem(s *Snapshot, m *Model, agent *Agent) *Result {
	status := agent.Status
	waiting := seconds(status.Sink.WaitingSeconds)
	readLog := agent.logCommand()

	// failure is the latest delivery error. It stays zero if the sidecar reports none.
	var failure egress.Failure
	var result Result
	switch {
	case status.Settings.Waiting && (status.Unbuilt.Count > 0 || status.Backlog != ""):
		return describeSettingsWait(status)
	case agent.deliveries().IsFailing():
		failure = status.Sink.LastError
		result = describeFailing(agent).withRemedy("%s%s", s.meshAdvice(m), deliveryRemedy(s, m, failure, readLog))
	case isHanging(status):
		failure = egress.Failure{Reason: egress.ReasonTimeout}
		result = warningf("the sink has not answered for %s", formatAge(waiting)).
			withRemedy("%s%s", s.meshAdvice(m), deliveryRemedy(s, m, failure, readLog))
	case status.Events.FailingSeconds > 0:
		// The last delivery may succeed although the sink fails most events, or the circuit breaker has just opened.
		result = failuref("the sink has been failing for %s", formatAge(seconds(status.Events.FailingSeconds))).
			withRemedy("The sidecar's log has the status:\n%s", readLog)
	case status.Backlog == event.BacklogRedaction:
		return new(warningf("redaction does not keep up, so %s", describeBacklog(status)).
			withRemedy("Give the sidecar more CPU, use fewer patterns in redact, or log less with sampling."))
	case status.Backlog == event.BacklogCPU:
		return new(warningf("the sidecar does not have enough CPU time to build events, so %s", describeBacklog(status)).
			withRemedy("Give the sidecar more CPU, or log less with sampling."))
	case status.Shedding:
		pending := strutil.Count(status.Pending(), "event")
		return new(warningf("the sink does not keep up, so the sidecar sheds requests; %s pending", pending).
			withRemedy("Make the sink faster, or log less with sampling."))
	case status.SpoolFailing:
		return new(warningf("the sidecar cannot use its spool, so events wait only in memory").
			withRemedy("Give each pod a writable directory of its own, with free space. The log has the error:\n%s", readLog))
	case isBufferFull(status):
		pending := strutil.Count(status.Pending(), "event")
		return new(warningf("the sidecar's buffer is nearly full, with %s pending", pending).
			withRemedy("Make the sink faster, or give the sidecar more memory or a spool."))
	default:
		return nil
	}

	if cause := findLaterCause(s, m, failure); cause != "" {
		return new(infof("%s; the step %s reports the cause", result.Message, cause))
	}
	if mayBePassedOn(failure) && s.waitsForSubscribers(s.findBroker(s.sinkDestination(m))) {
		result.Message += "; a subscriber of the Broker probably fails"
	}
	return &result
}

// describeSettingsWait describes the events of a sidecar without settings. The step settings rates a long wait.
func describeSettingsWait(status *admin.Status) *Result {
	result := infof("events wait for the sidecar's first settings; %d pending", status.Pending())
	if status.Shedding {
		result = warningf("the sidecar sheds requests while it waits for its first settings; %d pending", status.Pending()).
			withRemedy("Let the sidecar get its settings, as the step settings says.")
	}
	return &result
}

// describeBacklog describes the effect of a backlog of events that have yet to be built.
func describeBacklog(status *admin.Status) string {
	effect := "events wait for " + formatAge(seconds(status.Unbuilt.OldestSeconds))
	if status.Shedding {
		effect = "the sidecar sheds requests"
	}
	return effect + "; " + strutil.Count(status.Pending(), "event") + " pending"
}

func isBufferFull(status *admin.Status) bool {
	return status.MemoryLimit > 0 && status.MemoryUsed*100 >= status.MemoryLimit*fullBufferPercent
}

// deliveries returns the sidecar's delivery history. a.Status must be set. If the last error was for an event of an
// exchange, and no such event has succeeded since, the history excludes report events. A sink can accept reports while
// it rejects requests and responses.
func (a *Agent) deliveries() egress.History {
	sink := a.Status.Sink
	if sink.Exchanges.IsFailing() && sink.Exchanges.LastError.Time.Equal(sink.LastError.Time) {
		return sink.Exchanges
	}
	return sink.History
}

// describeFailing describes an agent whose latest attempt has failed.
func describeFailing(agent *Agent) Result {
	status := agent.Status
	failure := status.Sink.LastError
	age := status.Time.Sub(failure.Time)
	result := failuref("%s (%s ago)", describeFailure(failure), formatAge(age))

	// These HTTP statuses reject the content of one event, so the sink may still accept the next event.
	isAboutContent := slices.Contains([]int{
		http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity,
	}, failure.Status)
	isOverloaded := failure.Status == http.StatusTooManyRequests || failure.Status == http.StatusServiceUnavailable
	sinceSuccess := status.Time.Sub(agent.deliveries().LastSuccess)
	switch {
	case !status.Sink.IsFailing() && status.Events.Pending == 0:
		// No retry is coming, so only a new request can show whether the sink has recovered.
		result.Status = Warning
		result.Message += "; it has accepted only reports since, so send a request and check again"
	case age >= staleErrorAge:
		result.Status = Warning
		result.Message += "; the sidecar has had nothing to send since"
	case isAboutContent && sinceSuccess < staleErrorAge, isOverloaded && sinceSuccess < hangingAge:
		result.Status = Warning
		result.Message += ", but accepts other events"
	}

	if pending := status.Pending(); pending > 0 {
		result.Message += fmt.Sprintf("; %d pending", pending)
	}
	return result
}

func describeFailure(failure egress.Failure) string {
	switch failure.Reason {
	case egress.ReasonStatus:
		return strings.TrimSpace(fmt.Sprintf("the sink returned %d %s", failure.Status, http.StatusText(failure.Status)))
	case egress.ReasonTimeout:
		return "the sink did not answer in time"
	case egress.ReasonDNS:
		return "the sink's host name did not resolve"
	case egress.ReasonNoAddress:
		return "the sidecar knows no address for the sink"
	case egress.ReasonRefused:
		return "the sink refused the connection"
	case egress.ReasonTLS:
		return "TLS with the sink failed"
	case egress.ReasonForbidden:
		return "the sink has an address that the sidecar never connects to"
	default:
		return "the connection to the sink failed"
	}
}

// findLaterCause returns the step whose failure explains a delivery error, or "". The output must show the root cause
// as its first failure, even though the delivery step runs earlier.
func findLaterCause(s *Snapshot, m *Model, failure egress.Failure) Step {
	sink := s.sinkDestination(m)
	if hasFailure(checkBroker(s, m)) {
		return StepBroker
	}

	isRefusedByBroker := failure.Reason == egress.ReasonStatus && failure.Status < http.StatusInternalServerError
	isPassedOn := s.waitsForSubscribers(s.findBroker(sink)) && !isRefusedByBroker && !isUnreachable(failure)
	switch {
	case isPassedOn && hasFailure(checkSubscribers(s, m)):
		return StepSubscriber
	case (isPassedOn || s.findTable(sink) != nil) && hasFailure(checkTables(s, m)):
		return StepTable
	default:
		return ""
	}
}

// isUnreachable reports whether a request is known not to have reached the sink.
func isUnreachable(failure egress.Failure) bool {
	reasons := []egress.Reason{
		egress.ReasonNoAddress, egress.ReasonDNS, egress.ReasonRefused, egress.ReasonTLS, egress.ReasonForbidden,
	}
	return slices.Contains(reasons, failure.Reason)
}

func deliveryRemedy(s *Snapshot, m *Model, failure egress.Failure, readLog string) string {
	sink := s.sinkDestination(m)
	broker := s.findBroker(sink)
	server := s.findTable(sink)
	isDenied := failure.Status == http.StatusUnauthorized || failure.Status == http.StatusForbidden

	switch {
	case isDenied && broker != nil:
		return deniedByBrokerRemedy(s, broker, failure)
	case isDenied && server != nil && server.hasAuthorizedAll():
		return "The table server has rejected no event as unauthorized, so look for a proxy that denies the request."
	case isDenied && server != nil:
		return "Append the path of this namespace's route to the sink's URL, or allow the sender with --sender."
	case isDenied:
		return "Let " + s.describe(sink) + " accept events from the model's pods. Its log should say why it does not."
	case isProxyAnswer(s, server, failure):
		return "A proxy gave this answer, not the table server. Check that no NetworkPolicy blocks the way."
	case mayBePassedOn(failure) && s.waitsForSubscribers(broker):
		return "This Broker fails if a subscriber does. After a fix, this error can take a minute to clear. " +
			"Check that no NetworkPolicy or AuthorizationPolicy blocks the way to the Broker or to the subscribers, " +
			"and read their logs." + subscriberCommands(s, m)
	case mayBePassedOn(failure) && broker.isInMemory():
		return "Check that no NetworkPolicy or AuthorizationPolicy blocks the way to the Broker. If " + asyncAnnotationKey +
			" was added to an existing Broker, it still fails with its subscribers until you run:\n" +
			broker.restartDispatcherCommand()
	case failure.Status == http.StatusNotFound, failure.Status == http.StatusMethodNotAllowed:
		return "Correct the path of the sink in " + m.Logger + "."
	case failure.Status == http.StatusRequestEntityTooLarge:
		return "Lower maxPayloadBytes in " + m.Logger + ", or raise the sink's limit."
	case failure.Status/100 == 3:
		return "The sidecar follows only one 307 or 308, to the same scheme, host and port. " +
			"Set the sink in " + m.Logger + " to the final URL."
	case failure.Reason == egress.ReasonStatus:
		return "Read the log of " + s.describe(sink) + "."
	case failure.Reason == egress.ReasonNoAddress:
		return "Create the sink. The sidecar learns its address within ten seconds."
	case failure.Reason == egress.ReasonTLS:
		return "Check that the sink serves https under this name, and add its CA to CACerts or a trust bundle."
	case failure.Reason == egress.ReasonDNS, failure.Reason == egress.ReasonForbidden:
		return "Correct the host of the sink in " + m.Logger + ". A NetworkPolicy for egress must also allow DNS."
	case failure.Reason == egress.ReasonTimeout:
		return "Check that the sink listens on this port, and that no NetworkPolicy blocks the way to it or to DNS. " +
			"A slow name lookup also keeps events waiting."
	case failure.Reason == egress.ReasonOther:
		return "Check that the sink speaks HTTP/1.1 on this port. " +
			"With --log-level=debug, the sidecar logs the error:\n" + readLog
	default:
		return "Check that the sink listens on this port, and that no NetworkPolicy blocks the way."
	}
}

// subscriberCommands returns commands for inspecting up to maxListedNames subscribers of the model's events, each on a
// new line. It omits table servers, because the step "table" reports their failures.
func subscriberCommands(s *Snapshot, m *Model) string {
	var lines []string
	for _, match := range s.matchTriggers(m) {
		line := "\n" + subscriberCommand(s, match.Trigger)
		if match.getsEvents() && s.findTable(match.subscriber()) == nil && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[:min(len(lines), maxListedNames)], "")
}

// suspectsSubscriber reports whether the model's Broker may be passing on the failure of a subscriber.
func suspectsSubscriber(s *Snapshot, m *Model) bool {
	broker := s.findBroker(s.sinkDestination(m))
	return s.waitsForSubscribers(broker) && slices.ContainsFunc(m.senders(), func(agent *Agent) bool {
		if agent.Status == nil {
			return false
		}
		history := agent.deliveries()
		return isHanging(agent.Status) || (history.IsFailing() && mayBePassedOn(history.LastError))
	})
}

// mayBePassedOn reports whether a Broker's failure could have originated at a subscriber.
func mayBePassedOn(failure egress.Failure) bool {
	return failure.Status >= http.StatusInternalServerError || failure.Reason == egress.ReasonTimeout
}

// isHanging reports whether the sink keeps an agent waiting, and has accepted nothing meanwhile.
func isHanging(status *admin.Status) bool {
	return seconds(status.Sink.WaitingSeconds) >= hangingAge && status.Time.Sub(status.Sink.LastSuccess) >= hangingAge
}

func deniedByBrokerRemedy(s *Snapshot, broker *Broker, failure egress.Failure) string {
	if audience := broker.Status.Address.Audience; audience == nil || *audience == "" {
		return "The Broker requires no token, so look for a proxy that denies the request."
	}
	if failure.Status == http.StatusUnauthorized {
		return "The Broker requires an OIDC token. Name it as the sink by reference, and create a Revision, " +
			"which gets the token."
	}

	var policies []string
	for _, policy := range broker.Status.Policies {
		policies = append(policies, policy.Name)
	}
	sender := "the model's service account in " + s.Namespace
	if len(policies) == 0 {
		return "Create an EventPolicy in " + broker.Namespace + " that allows " + sender + " to send to the Broker."
	}
	return fmt.Sprintf("Add %s to spec.from of an EventPolicy, and check its filters:\nkubectl -n %s get eventpolicies %s",
		sender, broker.Namespace, strings.Join(policies, " "))
}

// describeCounts returns one result with the total event counts of sidecars that have no current delivery problem.
func describeCounts(m *Model, agents []*Agent, lost losses) Result {
	var sent, fromRequests, deadLettered, pending uint64
	filtered := make(map[string]uint64)
	var successAges, errorAges []time.Duration
	var lastError egress.Failure
	for _, agent := range agents {
		status := agent.Status
		sent += status.Events.Sent
		deadLettered += status.Events.DeadLettered
		pending += status.Pending()
		fromRequests += status.Unbuilt.Count
		fromRequests += status.Events.Recovered + status.Events.Numbered - min(status.Reports, status.Events.Numbered)
		addCounts(filtered, status.Events.Filtered)
		if success := status.Sink.LastSuccess; !success.IsZero() {
			successAges = append(successAges, status.Time.Sub(success))
		}
		if failure := status.Sink.LastError; failure.Time.After(lastError.Time) {
			lastError = failure
			errorAges = append(errorAges, status.Time.Sub(failure.Time))
		}
	}

	result := okf("%s sent", strutil.Count(sent, "event"))
	switch {
	case fromRequests == 0:
		result = infof("no request has been logged yet")
		// The paths setting has excluded some requests. Give only a hint, because they may all have been health probes.
		if len(m.Settings.Paths) > 0 && filtered[event.FilteredPath] > 0 {
			result = result.withRemedy("If the model has had one, add its path to paths in %s.", m.Logger)
		}
	case sent == 0:
		result = infof("no event sent yet")
	case len(successAges) > 0:
		result.Message += ", the last " + formatAge(slices.Min(successAges)) + " ago"
	}

	var details []string
	if pending > 0 {
		details = append(details, fmt.Sprintf("%d pending", pending))
	}
	if count := sum(filtered); count > 0 {
		details = append(details, fmt.Sprintf("%d filtered (%s)", count, joinReasons(filtered)))
	}
	// The remaining details describe past problems, so they do not cause a warning.
	present := len(details)
	if phrase := lost.String(); phrase != "" {
		details = append(details, phrase)
	}
	if deadLettered > 0 {
		details = append(details, fmt.Sprintf("%d sent to the dead letter sink", deadLettered))
	}
	if len(errorAges) > 0 {
		age := formatAge(slices.Min(errorAges))
		details = append(details, fmt.Sprintf("last error %s ago: %s", age, describeFailure(lastError)))
	}

	if len(details) > present {
		result.Status = Info
	}
	result.Message = strings.Join(append([]string{result.Message}, details...), "; ")
	return result
}

func addCounts(total, counts map[string]uint64) {
	for reason, count := range counts {
		total[reason] += count
	}
}

func sum(counts map[string]uint64) uint64 {
	var total uint64
	for _, count := range counts {
		total += count
	}
	return total
}

// joinReasons lists the keys of counts, the most frequent first.
func joinReasons(counts map[string]uint64) string {
	reasons := slices.Sorted(maps.Keys(counts))
	slices.SortStableFunc(reasons, func(a, b string) int { return cmp.Compare(counts[b], counts[a]) })
	return joinNames(reasons, maxListedNames)
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}

// formatAge formats a duration as kubectl does, such as "45s" or "3h".
func formatAge(age time.Duration) string {
	return duration.ShortHumanDuration(max(age, 0))
}
