package workflow

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

const (
	maxConditionSize      = 4 << 10
	maxTotalConditionSize = 16 << 10
	maxConditionDepth     = 32
	// Type checking takes quadratic time in the number of syntax tree nodes.
	maxConditionNodes      = 256
	maxTotalConditionNodes = 1024
	// maxConditionCost is roughly the number of bytes that one evaluation may pass to functions.
	maxConditionCost = 16 << 20
)

// Condition is a compiled Common Expression Language (CEL) expression with a Boolean result.
type Condition struct {
	program   cel.Program
	variables []string
}

// baseEnv adds Buzz's functions to standard CEL. Without macros, an expression cannot loop.
var baseEnv = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(
		cel.ClearMacros(),
		cel.ParserRecursionLimit(maxConditionDepth),
		stringPredicate("str_contains", strings.Contains),
		stringPredicate("str_starts_with", strings.HasPrefix),
		stringPredicate("str_ends_with", strings.HasSuffix),
		cel.Function("str_len", cel.Overload("str_len", []*cel.Type{cel.StringType}, cel.IntType,
			cel.UnaryBinding(func(s ref.Val) ref.Val { return types.Int(len(s.(types.String))) }))),
	)
})

func stringPredicate(name string, fn func(a, b string) bool) cel.EnvOption {
	return cel.Function(name, cel.Overload(name, []*cel.Type{cel.StringType, cel.StringType}, cel.BoolType,
		cel.BinaryBinding(func(a, b ref.Val) ref.Val {
			return types.Bool(fn(string(a.(types.String)), string(b.(types.String))))
		})))
}

var errNotBool = errors.New("the condition must evaluate to true or false")

func (p *parser) compileCondition(text string, isDefined func(variable string) bool) (*Condition, error) {
	env, err := baseEnv()
	if err != nil {
		return nil, err
	}
	parsed, issues := env.Parse(text)
	if issues.Err() != nil {
		return nil, firstIssue(issues)
	}
	root := ast.NavigateAST(parsed.NativeRep())
	if err := p.checkComplexity(root); err != nil {
		return nil, err
	}
	var variables []cel.EnvOption
	var names []string
	for _, node := range ast.MatchDescendants(root, ast.KindMatcher(ast.IdentKind)) {
		name := node.AsIdent()
		if !isDefined(name) {
			return nil, fmt.Errorf("unknown variable %q; use trigger_FIELD, or steps_ID_output_FIELD of an earlier step", name)
		}
		names = append(names, name)
		variables = append(variables, cel.Variable(name, variableType(name)))
	}
	if env, err = env.Extend(variables...); err != nil {
		return nil, err
	}
	checked, issues := env.Check(parsed)
	if issues.Err() != nil {
		return nil, firstIssue(issues)
	}
	if !checked.OutputType().IsAssignableType(cel.BoolType) {
		return nil, errNotBool
	}
	program, err := env.Program(checked, cel.CostTracking(argumentCost{}), cel.CostLimit(maxConditionCost))
	return &Condition{program, names}, err
}

// checkComplexity rejects expressions that are slow in ways that maxConditionCost does not cover.
func (p *parser) checkComplexity(root ast.NavigableExpr) error {
	nodes := len(ast.MatchDescendants(root, ast.AllMatcher()))
	p.conditionNodes += nodes
	if nodes > maxConditionNodes || p.conditionNodes > maxTotalConditionNodes {
		return fmt.Errorf("conditions are limited to %d values and operators each and %d in total",
			maxConditionNodes, maxTotalConditionNodes)
	}
	// Cost is charged after each call, so the limit could not interrupt one slow match.
	if len(ast.MatchDescendants(root, ast.FunctionMatcher(overloads.Matches))) > 0 {
		return errors.New("regular expressions are not supported")
	}
	return nil
}

func variableType(name string) *cel.Type {
	switch {
	case name == "trigger_is_reply":
		return cel.BoolType
	case strings.HasPrefix(name, "trigger_"), strings.HasPrefix(name, "inputs_"):
		return cel.StringType
	}
	return cel.DynType
}

func firstIssue(issues *cel.Issues) error {
	issue := issues.Errors()[0]
	return fmt.Errorf("%s at character %d", strings.TrimSuffix(issue.Message, " (in container '')"),
		max(issue.Location.Column(), 0)+1)
}

// argumentCost charges each call for the size of its arguments. CEL's default charges only 1 for
// custom functions and dynamically typed operands.
type argumentCost struct{}

func (argumentCost) CallCost(_, _ string, args []ref.Val, _ ref.Val) *uint64 {
	cost := uint64(1)
	for _, arg := range args {
		switch arg := arg.(type) {
		case types.String:
			cost += uint64(len(arg))
		case types.Bytes:
			cost += uint64(len(arg))
		}
	}
	return &cost
}

// Eval evaluates the condition. A nil Condition is true. Using a variable that is not in scope is
// an error.
func (c *Condition) Eval(scope Scope) (bool, error) {
	if c == nil {
		return true, nil
	}
	values := map[string]any{}
	for _, name := range c.variables {
		if value := scope.get(name); value != nil {
			values[name] = value
		}
	}
	value, _, err := c.program.Eval(values)
	if err != nil {
		return false, fmt.Errorf("evaluate condition: %.256s", err.Error()) // CEL errors can quote large values
	}
	result, ok := value.Value().(bool)
	if !ok {
		return false, errNotBool
	}
	return result, nil
}
