// Command invalid has mutants that do not compile.
package main

func main() {}

// shadow hides the package that its second mutant calls.
func shadow(a int) int {
	a++
	mutantswitch := 2
	return a + mutantswitch
}

// first lacks a final return statement once its only one is conditional.
func first(numbers chan int) int {
	select {
	case n := <-numbers:
		{
			return n
		}
	}
}
