package clients;

/** The service that the Dubbo application provides. */
public interface Greeter {
    /** Returns a greeting for the name. */
    String greet(String name);
}
