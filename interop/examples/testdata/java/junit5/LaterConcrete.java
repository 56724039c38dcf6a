/** Runs after its base class. */
class LaterConcrete extends Concrete {}
