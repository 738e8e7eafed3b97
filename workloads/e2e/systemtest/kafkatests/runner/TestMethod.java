package runner;

/** A test method, which has one case for each set of parameters. Its class may have inherited it. */
record TestMethod(String className, String name) {
    static TestMethod parse(String text) {
        String[] parts = text.split("#");
        return new TestMethod(parts[0], parts[1]);
    }

    /** A selector is a package, a class or CLASS#METHOD. A class needs no package. */
    boolean matches(String selector) {
        String suffix = "." + selector;
        return className.startsWith(selector + ".")
            || ("." + className).endsWith(suffix)
            || ("." + this).endsWith(suffix);
    }

    @Override
    public String toString() {
        return className + "#" + name;
    }
}
