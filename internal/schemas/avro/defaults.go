package avro

import (
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/schemas/jsontree"
)

func (p *parser) checkDefault(record *Type, f *Field) {
	switch valid := p.fits(f.Type, f.defaultsTo, 0); {
	case p.steps > stepsMax:
		p.fail("the default of the field %s.%.100s contains itself, or takes too long to check", record.Name, f.Name)
	case !valid:
		p.fail("invalid default for the field %s.%.100s: %s does not fit its type, %s",
			record.Name, f.Name, jsontree.Excerpt(f.defaultsTo), describe(f.Type))
	}
}

// fits is as generous as Java: any string is an enum or a fixed, and a union takes a value of any branch.
func (p *parser) fits(t *Type, value any, depth int) bool {
	if p.steps++; depth > depthMax {
		p.steps += stepsMax
	}
	if p.steps > stepsMax {
		return false
	}
	switch value := value.(type) {
	case nil:
		if t.Kind == "null" {
			return true
		}
	case []any:
		if t.Kind == "array" {
			return !slices.ContainsFunc(value, func(item any) bool { return !p.fits(t.Items, item, depth+1) })
		}
	case *jsontree.Object:
		if t.Kind == "map" {
			return !slices.ContainsFunc(value.Keys, func(key string) bool { return !p.fits(t.Items, value.Values[key], depth+1) })
		}
		if t.Kind == "record" {
			return !slices.ContainsFunc(t.Fields, func(f *Field) bool {
				inner, has := value.Values[f.Name]
				if !has {
					inner, has = f.defaultsTo, f.hasDefault
				}
				return !has || !p.fits(f.Type, inner, depth+1)
			})
		}
	}
	switch t.Kind {
	case "boolean":
		return is[bool](value)
	case "int":
		return isInteger(value, 32)
	case "long":
		return isInteger(value, 64)
	case "float", "double":
		return is[json.Number](value)
	case "string", "bytes", "enum", "fixed":
		return is[string](value)
	}
	return slices.ContainsFunc(t.Branches, func(branch *Type) bool { return p.fits(branch, value, depth+1) })
}

func is[T any](value any) bool {
	_, yes := value.(T)
	return yes
}

func isInteger(value any, bits int) bool {
	number, _ := value.(json.Number)
	_, err := strconv.ParseInt(string(number), 10, bits)
	return err == nil
}

// unquoted turns the default of a float or a double into a number, if it is one in quotes, such as "NaN".
func unquoted(value any) any {
	text, _ := value.(string)
	text = strings.TrimSpace(text)
	if word := strings.TrimLeft(text, "+-"); word != "NaN" && word != "Infinity" {
		if text = strings.TrimRight(text, "fFdD"); strings.Trim(text, "+-.0123456789eE") != "" {
			return value
		}
	}
	number, err := strconv.ParseFloat(text, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return value
	}
	return json.Number(strings.Replace(strconv.FormatFloat(number, 'e', -1, 64), "Inf", "Infinity", 1))
}

// javaNumber prints a whole number with all its digits, and any other as Java prints a double.
func javaNumber(number json.Number) string {
	if number == "-0" {
		return "0"
	}
	if strings.Trim(string(number), "-0123456789") == "" {
		return string(number)
	}
	value, _ := number.Float64() // infinite if it is too large
	switch size := math.Abs(value); {
	case math.IsNaN(value):
		return `"NaN"`
	case math.IsInf(value, 1):
		return `"Infinity"`
	case math.IsInf(value, -1):
		return `"-Infinity"`
	case size == 0 || size >= 1e-3 && size < 1e7:
		text := strconv.FormatFloat(value, 'f', -1, 64)
		if !strings.Contains(text, ".") {
			text += ".0"
		}
		return text
	}
	text := strconv.FormatFloat(value, 'E', -1, 64)
	if !strings.Contains(text, ".") {
		text = strconv.FormatFloat(value, 'E', 1, 64)
	}
	digits, exponent, _ := strings.Cut(text, "E")
	power, _ := strconv.Atoi(exponent)
	return digits + "E" + strconv.Itoa(power)
}
