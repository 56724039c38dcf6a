// Package house tests the rules of the repository, such as which package may import which. Each
// failure names the remedy.
package house
