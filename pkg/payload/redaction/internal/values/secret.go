/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"regexp"
	"strings"
)

// apiKeys lists the formats of keys and tokens: a prefix, a character class and a minimum length. The minimums are
// below the real lengths, so that truncated keys are found too.
var apiKeys = []struct {
	prefixes []string
	class    func(byte) bool
	length   int
}{
	// OpenAI (sk-proj-), Anthropic (sk-ant-) and the services that imitate them: the keys that their consoles issue.
	{[]string{"sk-"}, isBase64URL, 20},
	// AWS access key IDs: "IAM identifiers" in the IAM User Guide.
	{[]string{"AKIA", "ASIA"}, func(b byte) bool { return isUpper(b) || isDigit(b) }, 16},
	// GitHub: "GitHub's token formats" in "About authentication to GitHub".
	{[]string{"ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_pat_"}, isBase64URL, 20},
	// GitLab: "Token prefixes" in "GitLab token overview".
	{[]string{"glpat-", "gloas-", "gldt-", "glrt-", "glcbt-", "glptt-", "glagent-"}, isDottedBase64URL, 20},
	// Slack: "Token types" in its API documentation.
	{[]string{"xoxb-", "xoxp-", "xoxe-", "xoxa-", "xoxr-", "xapp-"}, isBase64URL, 20},
	// Google: API keys, OAuth access tokens and client secrets, as its authentication guides show them.
	{[]string{"AIza", "ya29.", "GOCSPX-"}, isDottedBase64URL, 20},
	// Stripe: secret, restricted and webhook keys, in "API keys". Publishable keys are no secret.
	{[]string{"sk_live_", "sk_test_", "rk_live_", "rk_test_", "whsec_"}, isAlnum, 20},
	// Hugging Face: "User access tokens" in the documentation of the Hub.
	{[]string{"hf_"}, isAlnum, 30},
	// Google AI Studio, xAI, Groq, NVIDIA and Perplexity. Their models and repositories begin alike, and are shorter.
	{[]string{"AQ.", "nvapi-"}, isBase64URL, 30},
	{[]string{"xai-"}, func(b byte) bool { return isAlnum(b) || b == '_' }, 30},
	// Together, LangSmith, Vercel, Pinecone, Jina, Tavily and Weights & Biases, and then Replicate, Cerebras and RunPod:
	// config/betterleaks.toml in github.com/betterleaks/betterleaks.
	{[]string{"tgp_v1_", "lsv2_pt_", "lsv2_sk_", "vck_", "pcsk_", "jina_", "tvly-", "wandb_v1_"}, isBase64URL, 32},
	{[]string{"r8_", "csk-", "rpa_"}, isAlnum, 30},
	{[]string{"gsk_", "pplx-"}, isAlnum, 30},
	// Databricks: personal access tokens.
	{[]string{"dapi"}, func(b byte) bool { return isHex(b) || b == '-' }, 32},
	// Amazon Bedrock: long-term and short-term API keys.
	{[]string{"ABSK", "bedrock-api-key-"}, isBase64, 30},
}

func isDottedBase64URL(b byte) bool { return isBase64URL(b) || b == '.' }

func isBase64(b byte) bool { return isAlnum(b) || isOneOf(b, "+/=") }

func apiKeyInitials() (initials string) {
	for _, key := range apiKeys {
		for _, prefix := range key.prefixes {
			initials += prefix[:1]
		}
	}
	return initials
}

func findAPIKey(text string, i int) (start, end int) {
	for _, key := range apiKeys {
		for _, prefix := range key.prefixes {
			if text[i] == prefix[0] && strings.HasPrefix(text[i:], prefix) {
				return i, tokenEnd(text, i+len(prefix), key.class, key.length)
			}
		}
	}
	return 0, 0
}

// findBearerToken finds the token of RFC 6750, section 2.1.
func findBearerToken(text string, i int) (start, end int) {
	const scheme = "bearer "
	start = i + len(scheme)
	if start > len(text) || !strings.EqualFold(text[i:start], scheme) {
		return 0, 0
	}
	return start, tokenEnd(text, start, isToken68, 8)
}

// isToken68 reports whether a byte can be in the credentials of RFC 9110, section 11.2.
func isToken68(b byte) bool { return isAlnum(b) || isOneOf(b, "-._~+/=") }

const authorizationHeader = "authorization"

// findAuthorization finds the credentials of the header Authorization at i, in any scheme or without one. It also reads
// the header in code, as in headers["Authorization"] = "Basic dXNlcjpwdw==".
func findAuthorization(text string, i int) (start, end int) {
	const minCredentialBytes, maxSchemeBytes = 4, 32

	if i += len(authorizationHeader); i > len(text) || !hasSuffixFold(text[:i], authorizationHeader) {
		return 0, 0
	}
	operator := skip(text, i, func(b byte) bool { return isOneOf(b, "\"'`\\]* ") })
	isArgument := at(text, operator) == ',' && isOneOf(at(text, i), `"'\`)
	if !isArgument && !isOneOf(at(text, operator), ":=") {
		return 0, 0
	}
	scheme := skip(text, operator+1, func(b byte) bool { return isOneOf(b, "\"'`\\[=>* \t") })
	schemeEnd := skip(text[:min(len(text), scheme+maxSchemeBytes)], scheme, isBase64URL)
	if end = tokenEnd(text, scheme, isToken68, 16); end > 0 && !strings.HasPrefix(text[scheme:], "AWS4-") {
		return scheme, end
	}
	if schemeEnd == scheme || at(text, schemeEnd) != ' ' {
		return 0, 0
	}

	start = skip(text, schemeEnd, func(b byte) bool { return b == ' ' })
	end = skip(text, start, func(b byte) bool { return isToken68(b) || b == ':' })
	if equals := skip(text, start, isBase64URL); equals > start && at(text, equals) == '=' {
		if next := at(text, equals+1); isAlnum(next) || (isOneOf(next, `"\`) && isWord(text[start:equals])) {
			return start, parametersEnd(text, start)
		}
	}
	end = skipBack(text, end, func(b byte) bool { return b == '.' || b == ':' })
	if end-start < minCredentialBytes || isWord(text[start:end]) {
		return 0, 0
	}
	return start, end
}

// parametersEnd returns the end of credentials such as Digest's username="ada", response=6629fae4.
func parametersEnd(text string, i int) int {
	for {
		i = skip(text, i, isBase64URL) + len("=")
		quote := skip(text, i, func(b byte) bool { return b == '\\' })
		if at(text, quote) == '"' {
			i = min(len(text), skip(text, quote+1, func(b byte) bool { return !isOneOf(b, "\"\r\n") }))
			if at(text, i) == '"' {
				i++
			}
		} else {
			i = skip(text, i, func(b byte) bool { return b > ' ' && !isOneOf(b, "\"'`\\,") })
		}
		next := skip(text, i, func(b byte) bool { return b == ',' || b == ' ' })
		if equals := skip(text, next, isBase64URL); at(text, i) != ',' || equals == next || at(text, equals) != '=' {
			return i
		}
		i = next
	}
}

// isWord reports whether a text is a word of prose, or a placeholder such as YOUR_TOKEN.
func isWord(text string) bool {
	const longestWord = 20
	isPlaceholder := skip(text, 0, func(b byte) bool { return isUpper(b) || b == '_' }) == len(text)
	return isPlaceholder || (len(text) <= longestWord && isLetter(text[0]) && skip(text, 1, isLower) == len(text))
}

// tokenEnd returns the end of the secret that starts at i and consists of bytes in class, without trailing dots. It
// returns 0 if the text is too short or looks like words, as in "Bearer YOUR_ACCESS_TOKEN".
func tokenEnd(text string, i int, class func(byte) bool, minLength int) int {
	const sampleSize, longestWord = 64, 15
	sample := text[i:skip(text[:min(len(text), i+sampleSize)], i, class)]
	// Count digits and capitals after a small letter, which are frequent in random keys and rare in words.
	var oddBytes, wordLength int
	hasLongWord := false
	for n, b := range []byte(sample) {
		wordLength++
		if !isAlnum(b) {
			wordLength = 0
		}
		hasLongWord = hasLongWord || wordLength > longestWord
		changesCase := isUpper(b) && isLower(at(sample, n-1))
		if isDigit(b) || changesCase {
			oddBytes++
		}
	}
	if isWords := !hasLongWord && oddBytes < 3; isWords || len(sample) < minLength {
		return 0
	}
	return skipBack(text, skip(text, i, class), func(b byte) bool { return b == '.' })
}

// findJWT finds a JSON Web Token (RFC 7519) in which text[i] is the dot between the header and the payload. Both are
// JSON objects, so both start with eyJ in base64.
func findJWT(text string, i int) (start, end int) {
	if !strings.HasPrefix(text[i:], ".eyJ") {
		return 0, 0
	}
	start = skipBack(text, i, isBase64URL)
	header := strings.Index(text[start:i], "eyJ")
	if header < 0 {
		return 0, 0
	}
	end = skip(text, i+1, isBase64URL)
	if at(text, end) == '.' && isBase64URL(at(text, end+1)) {
		end = skip(text, end+1, isBase64URL)
	}
	return start + header, end
}

// findURLPassword finds the password in the user information after the :// at i (RFC 3986, section 3.2.1).
func findURLPassword(text string, i int) (start, end int) {
	if !strings.HasPrefix(text[i:], "://") {
		return 0, 0
	}
	i += len("://")
	authority := text[i:skip(text, i, func(b byte) bool { return b > ' ' && !isOneOf(b, `/"<>`) })]
	start, end = strings.IndexByte(authority, ':')+1, strings.LastIndexByte(authority, '@')
	if start == 0 || start >= end {
		return 0, 0
	}
	password := authority[start:end]
	isTemplate := password == "%s" || password[0] == '{' || strings.HasPrefix(password, "${")
	isPort := isDigit(password[0]) && isOneOf(at(password, skip(password, 0, isDigit)), "?#,;')")
	if isTemplate || isPort || strings.Trim(password, "*") == "" {
		return 0, 0
	}
	return i + start, i + end
}

// curlUser matches a command up to the password of -u USER:PASSWORD, which is in one of the groups.
var curlUser = regexp.MustCompile(`^curl(?:"[^"]*"|'[^']*'|\\\s*\n|&[^&\s]|[^"'\n|&;])*?` +
	`\s(?:-[a-zA-Z]*[uU] *|--(?:proxy-)?user[ =]+)` +
	`(?:\\*"[^":\s]*:([^"]*[^"\\])|'[^':\s]*:([^']+)|[^"':\s]*:(?:\\*"([^"]*[^"\\])|'([^']+)|([^\s"'\\]+)))`)

// findCurlPassword finds the password in the command curl at i, unless it is a variable.
func findCurlPassword(text string, i int) (start, end int) {
	if !strings.HasPrefix(text[i:], "curl ") {
		return 0, 0
	}
	arguments, _, _ := strings.Cut(text[i+1:], "curl ")
	match := curlUser.FindStringSubmatchIndex(text[i : i+1+len(arguments)])
	for k := 2; k < len(match); k += 2 {
		start, end = i+match[k], i+match[k+1]
		if match[k] >= 0 && (text[start] != '$' || !isWord(strings.Trim(text[start:end], "${}"))) {
			return start, end
		}
	}
	return 0, 0
}

// findPrivateKey finds a PEM, OpenSSH or OpenPGP private key at i. Without an END line, the match ends with the base64.
func findPrivateKey(text string, i int) (start, end int) {
	const begin, dashes = "-----BEGIN ", "-----"
	if !strings.HasPrefix(text[i:], begin) {
		return 0, 0
	}
	inLabel := func(b byte) bool { return isUpper(b) || isDigit(b) || b == ' ' }
	body := skip(text, i+len(begin), inLabel)
	if !strings.Contains(text[i:body], "PRIVATE KEY") || !strings.HasPrefix(text[body:], dashes) {
		return 0, 0
	}
	body += len(dashes)
	limit := len(text)
	if n := strings.Index(text[body:], dashes); n >= 0 {
		limit = body + n
	}
	// Code and prose also mention the BEGIN line, so require long runs or whole lines of base64. Headers, quotes and
	// indentation may come between the runs.
	const minRun, maxGap = 32, 128
	end = body
	for next := body; next < limit && next-end < maxGap; next++ {
		run := skip(text, next, isBase64)
		isNextLine := run > next && next-end <= len("\r\n") && (run == len(text) || isOneOf(text[run], "\r\n\\"))
		if run-next >= minRun || isNextLine {
			end = run
		}
		next = run
	}
	if end == body {
		return 0, 0
	}
	if strings.HasPrefix(text[limit:], "-----END ") {
		end = skip(text, limit+len(dashes), inLabel)
		end = min(end+len(dashes), skip(text, end, func(b byte) bool { return b == '-' }))
	}
	return i, end
}
