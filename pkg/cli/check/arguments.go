/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

var (
	// variableReference matches what the kubelet replaces in an argument: $(NAME), and $$ for a dollar sign.
	variableReference = regexp.MustCompile(`\$\$|\$\([^)]*\)`)
	// metadataField matches the field path of one annotation or label in the downward API.
	metadataField = regexp.MustCompile(`^metadata\.(annotation|label)s\['(.+)'\]$`)
)

// arguments are the arguments of a container as its process gets them.
type arguments struct {
	// values lists the arguments that could be fully expanded.
	values []string
	// hidden names the flags whose values are not in the pod, but for example in a Secret.
	hidden []string
	// missing are the annotations and labels that an argument refers to, and that the pod lacks.
	missing []metadataKey
	// undefined names the variables that an argument refers to, and that the container lacks.
	undefined []string
}

// metadataKey names an annotation or a label.
type metadataKey struct {
	// kind is "annotation" or "label".
	kind string
	key  string
}

// expansion is a string whose references to variables are replaced.
type expansion struct {
	value     string
	isHidden  bool
	missing   []metadataKey
	undefined []string
}

// environment holds the variables of a container.
type environment struct {
	variables map[string]expansion
	// hasOthers is true if envFrom may define further variables.
	hasOthers bool
}

// expandArguments replaces the references to variables in the arguments of a container, as the kubelet does.
func expandArguments(namespace string, pod *metav1.ObjectMeta, container *corev1.Container) arguments {
	env := environment{variables: make(map[string]expansion), hasOthers: len(container.EnvFrom) > 0}
	for _, variable := range container.Env {
		switch source := variable.ValueFrom; {
		case source == nil:
			env.variables[variable.Name] = env.expand(variable.Value)
		case source.FieldRef != nil:
			env.variables[variable.Name] = readField(namespace, pod, source.FieldRef.FieldPath)
		default:
			env.variables[variable.Name] = expansion{isHidden: true}
		}
	}

	var args arguments
	for _, arg := range joinFlags(container.Args) {
		expanded := env.expand(arg)
		args.missing = append(args.missing, expanded.missing...)
		args.undefined = append(args.undefined, expanded.undefined...)
		if expanded.isHidden {
			flag, _, _ := strings.Cut(arg, "=")
			args.hidden = append(args.hidden, strings.TrimLeft(flag, "-"))
		} else {
			args.values = append(args.values, expanded.value)
		}
	}
	return args
}

// joinFlags rewrites "--name value" as "--name=value", so that a flag and its value can be omitted together.
func joinFlags(args []string) []string {
	var joined []string
	for i := 0; i < len(args); i++ {
		arg := args[i]
		lacksValue := strings.HasPrefix(arg, "-") && !strings.Contains(arg, "=")
		if lacksValue && i+1 < len(args) {
			i++
			arg += "=" + args[i]
		}
		joined = append(joined, arg)
	}
	return joined
}

func (e *environment) expand(text string) expansion {
	var result expansion
	result.value = variableReference.ReplaceAllStringFunc(text, func(reference string) string {
		if reference == "$$" {
			return "$"
		}
		name := reference[len("$(") : len(reference)-len(")")]
		variable, isDefined := e.variables[name]
		switch {
		case isDefined:
			result.isHidden = result.isHidden || variable.isHidden
			result.missing = append(result.missing, variable.missing...)
			return variable.value
		case e.hasOthers:
			result.isHidden = true
		default:
			result.undefined = append(result.undefined, name)
		}
		return reference
	})
	return result
}

// readField returns a field of the downward API.
func readField(namespace string, pod *metav1.ObjectMeta, fieldPath string) expansion {
	if match := metadataField.FindStringSubmatch(fieldPath); match != nil {
		key := metadataKey{kind: match[1], key: match[2]}
		if value := key.lookup(pod); value != "" {
			return expansion{value: value}
		}
		return expansion{missing: []metadataKey{key}}
	}
	switch {
	case fieldPath == "metadata.namespace":
		return expansion{value: namespace}
	case fieldPath == "metadata.name" && pod.Name != "":
		return expansion{value: pod.Name}
	default:
		return expansion{isHidden: true}
	}
}

func (k metadataKey) lookup(object *metav1.ObjectMeta) string {
	if k.kind == "label" {
		return object.Labels[k.key]
	}
	return object.Annotations[k.key]
}

// hides reports whether the value of any of the flags is unknown.
func (a *arguments) hides(flags ...string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { return slices.Contains(a.hidden, flag) })
}

// singleLine returns the message of joined errors on one line.
func singleLine(err error) string {
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}
