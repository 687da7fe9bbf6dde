<?xml version="1.0" encoding="UTF-8" standalone="yes"?>
<!DOCTYPE report PUBLIC "-//JACOCO//DTD Report 1.1//EN" "report.dtd">
<report name="lamp">
  <group name="core">
    <package name="lamp">
      <class name="lamp/Wick" sourcefilename="Wick.java"><method name="light" desc="()V" line="3"/></class>
      <sourcefile name="Wick.java">
        <line nr="3" mi="0" ci="3" mb="0" cb="0"/>
        <line nr="4" mi="2" ci="1" mb="1" cb="1"/>
        <line nr="6" mi="2" ci="0" mb="0" cb="0"/>
      </sourcefile>
    </package>
    <package name="lamp/oil">
      <sourcefile name="Wick.java"><line nr="3" mi="0" ci="1"/><line nr="4" mi="1" ci="0"/></sourcefile>
    </package>
  </group>
  <counter type="LINE" missed="2" covered="3"/>
</report>
