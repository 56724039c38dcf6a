/** Needs no JUnit. */
module example {
  requires understudy;
}
