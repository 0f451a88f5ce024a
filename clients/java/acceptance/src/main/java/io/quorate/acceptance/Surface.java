package io.quorate.acceptance;

import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.spi.ToolProvider;
import java.util.stream.Stream;

/** Lists the public API of compiled classes for tests/compatibility, one declaration per line. */
final class Surface {
    private Surface() {}

    /** The arguments are directories of classes. */
    public static void main(String[] directories) throws IOException {
        for (String directory : directories) {
            try (Stream<Path> files = Files.walk(Path.of(directory))) {
                files.map(Path::toString)
                        .filter(file -> file.endsWith(".class") && !file.contains("Awkward"))
                        .forEach(Surface::list);
            }
        }
    }

    private static void list(String file) {
        List<String> lines = declarations(file);
        String outermost = file.replaceFirst("\\$[^/]*$", ".class");
        if (isPublic(lines) && (outermost.equals(file) || isPublic(declarations(outermost)))) {
            String header = lines.get(0);
            String name = header.replaceFirst("^.*?(class|interface) ([\\w.$]+).*$", "$2");
            // One line for each supertype, so that a class can gain more.
            for (String part : header.replace(" {", "").split(" extends | implements |,(?! )|, (?![^<]*>)")) {
                System.out.println(name + ": " + part);
            }
            lines.subList(1, lines.size() - 1).forEach(member -> System.out.println(name + ": " + member.strip()));
        }
    }

    private static boolean isPublic(List<String> declarations) {
        return declarations.get(0).startsWith("public ");
    }

    /** The header of a class, its public and protected members, and the closing brace. */
    private static List<String> declarations(String file) {
        StringWriter output = new StringWriter();
        PrintWriter writer = new PrintWriter(output);
        if (ToolProvider.findFirst("javap").orElseThrow().run(writer, writer, "-protected", file) != 0) {
            throw new IllegalStateException(output.toString());
        }
        return output.toString()
                .lines()
                .filter(line -> !line.startsWith("Compiled from"))
                .toList();
    }
}
