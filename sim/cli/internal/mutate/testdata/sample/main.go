// Command sample has an example of every construct that package mutate changes. Its argument
// is the number of the mutant to activate, and every mutant changes its output.
package main

import (
	"fmt"
	"os"
	"strconv"

	mutant "github.com/pawlbroker/pawl/sim/mutants/mutantswitch" // what is rewritten has its own import
)

type pair struct{ a, b int }

func main() {
	number, _ := strconv.Atoi(os.Args[1])
	mutant.Set(number)
	for n := range 5 {
		p := pair{n, 2}
		fmt.Print(p.below(), p.inside(), p.either(), p.same(), p.next(), p.previous(), p.twice(), p.least(), p.apart(), p.odd(), p.sum(), ";")
	}
	fmt.Println()
}

func (p pair) below() bool { return p.a < p.b }

func (p pair) inside() bool { return p.a > 0 && p.a <= 3 }

func (p pair) either() bool { return p.a == 0 || p.a == p.b }

func (p pair) same() bool { return p.a == p.b }

func (p pair) next() int { return p.a + 1 }

func (p pair) previous() int { return p.a - 1 }

func (p pair) twice() int { return p.a + p.b }

func (p pair) least() int { return min(p.a, p.b) }

func (p pair) apart() int { return minus(p.a, p.b) }

func minus(a, b int) int { return a*10 - b }

func (p pair) odd() string {
	if p.a%2 == 0 {
		return "even"
	}
	return "odd"
}

func (p *pair) sum() int {
	sum := 0
	for i := range 9 {
		if i == p.a {
			continue
		}
		if i >= 4 {
			break
		}
		sum += i
	}
	return sum
}
