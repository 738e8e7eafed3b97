package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.List;

/** The results on disk, with one file for each method that has ended, so that a run can resume. */
record Results(Path directory) {
    boolean has(TestMethod method) {
        return Files.exists(file(method));
    }

    List<Result> read(TestMethod method) throws IOException {
        return has(method) ? Files.readAllLines(file(method)).stream().map(Result::parse).toList() : List.of();
    }

    void write(TestMethod method, List<Result> cases) throws IOException {
        Path partial = directory.resolve(method + ".partial");
        Files.write(partial, cases.stream().map(Result::line).toList());
        Files.move(partial, file(method), StandardCopyOption.ATOMIC_MOVE);
    }

    void delete(TestMethod method) throws IOException {
        Files.deleteIfExists(file(method));
    }

    private Path file(TestMethod method) {
        return directory.resolve(method + ".tsv");
    }
}
