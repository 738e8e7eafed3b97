// Command tested has one mutant for each result of a package's tests.
package main

func main() {}

func checked(a, b int) int { return a + b }

func unchecked(a, b int) int { return a + b }

func unused(a, b int) int { return a + b }

func wait(done chan struct{}) {
	close(done)
}
